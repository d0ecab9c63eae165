# Written by piko install, which replaces this file.
{
  "listeners": [
    {
      "endpoint_id": "pump",
      "protocol": "http",
      "addr": "8080",
      "labels": "site=north",
      "timeout": "7s",
      "password_file": "/etc/piko-agent-pump.d.a/listener-0.password-file"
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
