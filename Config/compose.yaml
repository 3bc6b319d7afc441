# A cache server at http://127.0.0.1:8090, and Leasehold beside it. docs/containers.md has the commands.
name: build-cache
services:
  leasehold:
    image: leasehold:0.13.0
    environment:
      # The volumes share the host's disk, where other files could take a large minimum and so empty the cache.
      LEASEHOLD_CACHE: "blobs:ttl=${TTL:-7d},size=high=100GB;free=25MB;free-inodes=1%,\
        callback=unix:/run/leasehold/callback.sock;disk=/var/tmp/blobs;kinds=pipeline-cancel+confirm-timeout+confirm-resolved"
    group_add: ["101"]      # the group of the server's socket, in case you set another `user`
    read_only: true
    restart: unless-stopped
    volumes:
      - leases:/var/lib/leasehold
      - blobs:/var/tmp:ro   # Leasehold only measures its free space
      - sockets:/run/leasehold

  # Put your own server here. It reports hits to api.sock, and takes Leasehold's calls on callback.sock.
  # It has no `depends_on`, so that it also starts while Leasehold cannot.
  server:
    image: python:3-slim
    command: [python3, /callback-server, --root=/var/tmp/blobs, --callback=/run/leasehold/callback.sock, --host=0.0.0.0]
    user: "1000"
    group_add: ["101"]      # the group of Leasehold's sockets
    read_only: true
    restart: unless-stopped
    ports: ["127.0.0.1:8090:8090"]
    volumes:
      - ../Examples/callback-server:/callback-server:ro
      - blobs:/var/tmp      # every user may write to a new volume at this path
      - sockets:/run/leasehold

volumes:
  leases:
  blobs:
  sockets:
