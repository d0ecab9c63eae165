import { join } from 'node:path'
import { shellWord } from '../../std/shell-word.ts'
import { publicHost } from './node-files.ts'
import type { InitConfig } from './settings.ts'

/** What to do after `piko init`. Commands are indented by four, and can be pasted. */
export function nextSteps(config: InitConfig): string {
  const { dir, proxy } = config
  const domain = config.domain.toLowerCase()
  const host = publicHost(config)
  const ports = `${proxy.bindAddr.port} and ${proxy.redirectAddr.port}`
  const file = (name: string): string => shellWord(join(dir, name))
  const token = `piko token create --key-file ${file('signing.pem')}`
  const asAdmin = `--token-file ${file('admin.token')}`
  return `Wrote the settings and keys of a node to ${dir}.

1. Create these DNS records, and open the ports ${ports}:

   ${domain}.    A      <the public address of this machine>
   *.${domain}.  CNAME  ${domain}.

2. Start the node, and check it. With that you agree to the terms of the certificate authority.

    piko server --config.path ${file('server.yaml')}
    piko server doctor ${asAdmin}

3. Connect a service at port 3000. The agent can run on any machine that has its token.

    ${token} --sub my-agent --listen my-app --expires-in 8760h > agent.token
    piko agent http my-app 3000 --connect.url https://${host} --connect.token-file agent.token

4. Send a request. The endpoint has its certificate a few seconds after the agent has connected.

    ${token} --sub me --connect my-app > client.token
    curl -H "Authorization: Bearer $(cat client.token)" https://my-app.${host}

Endpoints need a token. To open this one to everybody:

    piko admin set-rule my-app --endpoint my-app --allow public ${asAdmin}
`
}
