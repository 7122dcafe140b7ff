// Package packaging tests the packages of a release by installing them on minimal hosts.
package packaging
