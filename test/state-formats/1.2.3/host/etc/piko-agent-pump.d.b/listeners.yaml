# Written by piko install, which replaces this file.
# Arguments: [{"protocol":"http","endpointId":"pump","addr":"8080","flags":["--labels=site=north","--timeout=7s","--password-file=/etc/piko-agent-pump.d.b/listener-0.password-file"]},{"protocol":"tcp","endpointId":"pump--ssh","addr":"22","flags":["--access-log.disable=true"]},{"protocol":"network","endpointId":"pump--lan","flags":["--allow=127.0.0.1:5432"]}]
{
  "listeners": [
    {
      "endpoint_id": "pump",
      "protocol": "http",
      "addr": "8080",
      "labels": "site=north",
      "timeout": "7s",
      "password_file": "/etc/piko-agent-pump.d.b/listener-0.password-file"
    },
    {
      "endpoint_id": "pump--ssh",
      "protocol": "tcp",
      "addr": "22",
      "access_log": {
        "disable": "true"
      }
    },
    {
      "endpoint_id": "pump--lan",
      "protocol": "network",
      "allow": "127.0.0.1:5432"
    }
  ]
}
