processes:
  - name: warren
    executable: /var/vcap/packages/warren/bin/node
    args:
      - /var/vcap/packages/warren/usr/lib/warren/bin/warren
      - --data-dir=/var/vcap/store/warren
      - --config=/var/vcap/jobs/warren/config/warren.conf
    env:
      RABBITMQ_ERLANG_COOKIE: <%= p('cookie').to_json %>
    persistent_disk: true
    limits:
      open_files: 500000
