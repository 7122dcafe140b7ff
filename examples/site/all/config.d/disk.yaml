# Answers: secgossip query disk
actions:
  disk:
    on: query:disk
    user: nobody
    run: |
      set -o pipefail
      df -Ph /var | { read -r heading; read -r _ size _ free _; echo "$free of $size free"; }
