services:
  app:
    # No registry listens at this address, so each pull fails at once.
    image: 127.0.0.1:5000/app:${VERSION:?}
    restart: unless-stopped
    # The release "slow" needs all this time to stop. A rollback must arrive meanwhile.
    stop_grace_period: 20s
    ports: ['8080:8080']
    healthcheck: {test: 'busybox wget -q -O - 127.0.0.1:8080', interval: 1s, retries: 5}
