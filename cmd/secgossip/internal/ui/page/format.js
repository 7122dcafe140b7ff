// This module formats times, numbers and names. All times are in UTC.

export const second = 1000,
  minute = 60 * second,
  hour = 60 * minute,
  day = 24 * hour;

export const count = n => n.toLocaleString('en');
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const compareText = new Intl.Collator('en', {numeric: true}).compare; // web-2 before web-10
export const formatDate = time => new Date(time).toISOString().slice(0, 10);
export const formatRoundTrip = seconds => (seconds === null ? '–' : (seconds * 1000).toFixed(1) + ' ms');
export const titleOf = change => (change.name + ' ' + change.text).trim();

// formatClock omits the date for today, and the seconds for other days.
export function formatClock(time) {
  const text = new Date(time).toISOString();
  return formatDate(time) === formatDate(Date.now()) ? text.slice(11, 19) : text.slice(0, 16).replace('T', ' ');
}

// formatSpan formats milliseconds with one unit.
export function formatSpan(span) {
  if (span < 10 * second) return (Math.max(0, span) / second).toFixed(1) + ' s';
  if (span < 90 * second) return Math.round(span / second) + ' s';
  if (span < 90 * minute) return Math.round(span / minute) + ' min';
  return span < 2 * day ? Math.round(span / hour) + ' h' : Math.round(span / day) + ' days';
}

export const formatPeriod = (begin, end) => formatSpan(new Date(end) - new Date(begin));

export function formatAge(time) {
  const age = Date.now() - new Date(time);
  return age < 10 * second ? 'just now' : formatSpan(age) + ' ago';
}

// listNames returns the first names, and the number of the others. It does not replace a single name with a number.
export const listNames = (names, limit = 3) =>
  names.length > limit + 1
    ? `${names.slice(0, limit).join(', ')} and ${count(names.length - limit)} more`
    : names.join(', ');
