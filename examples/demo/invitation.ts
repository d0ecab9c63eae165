import type { DemoPorts } from './demo.ts'

/** curl commands that name the endpoint by `x-piko-endpoint` and by the host name. */
export function curlLines(endpointId: string, { proxy }: DemoPorts): readonly [string, string] {
  const host = `${endpointId}.example.com:${proxy}`
  return [
    `curl http://localhost:${proxy} -H 'x-piko-endpoint: ${endpointId}'`,
    `curl --connect-to ${host}:localhost:${proxy} http://${host}`,
  ]
}

/** The flag of `piko status` for the admin port, where it is not the default. */
export function serverFlag({ admin }: DemoPorts): readonly string[] {
  return admin === 8002 ? [] : ['--server.url', `http://localhost:${admin}`]
}

/** Commands to try while the demo runs. */
export function invitation(endpointId: string, ports: DemoPorts): string {
  const flags = serverFlag(ports).map((word) => ` ${word}`)
  return [
    'The request above took this way:',
    `  client -> balancer :${ports.proxy} -> a node -> maybe another node -> tunnel` +
      ` -> an agent -> service :${ports.service}`,
    '',
    'Send more requests; each connection goes to the next node:',
    ...curlLines(endpointId, ports).map((line) => `  ${line}`),
    '',
    'Look at the cluster, through which a little traffic runs:',
    `  http://localhost:${ports.admin}/ui/`,
    `  bin/piko status cluster nodes${flags.join('')}`,
    `  bin/piko status upstream endpoints --forward n1${flags.join('')}`,
    `  http://localhost:${ports.admin}/metrics`,
    '',
    'Ask for the path /broken a few times: the dashboard shows the 500s of the service.',
    'Kill a node by its pid above (kill -9) and send more requests: the other nodes serve them.',
    '',
    'Ctrl-C ends the demo. The logs of the cluster and the agents follow, without their requests.',
    '',
  ].join('\n')
}
