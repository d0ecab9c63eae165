import { path } from '#io/config/schema/file-fields.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { section, type ConfigOf } from '#io/config/schema/section.ts'
import { text, choice } from '#io/config/schema/text-fields.ts'
import { readCaBundle } from '#io/net/tls/pem-files.ts'
import { TARGET_FORMAT_HINT } from '#core/protocol/target.ts'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import { describeError } from '#std/errors.ts'
import { customCommand, listCommand, runWrite, writeCommand } from '../api/api-command.ts'
import { type Collection, FULL_PAGE, omitEmpty } from '../api/api-session.ts'
import { filter, IN_TENANT, tenantFilter, tenantFlag, tenantQuery } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { UsageError } from '#io/command/usage.ts'

export const SERVICES: Collection<ServiceDocument> = {
  command: 'service list',
  route: 'GET /services',
  key: 'services',
  query: FULL_PAGE,
  id: 'id',
  columns: {
    SERVICE: 'id',
    TENANT: 'tenant_id',
    STATE: 'state',
    VIA: 'via',
    TARGET: 'target',
    PROTOCOL: 'protocol',
    CAUSE: 'cause',
  },
  optional: ['PROTOCOL'],
}

const serviceFlags = section({
  via: text({ help: 'Endpoint of the network agent.', required: true }),
  target: text({
    help: `Address that the agent connects to: ${TARGET_FORMAT_HINT}.`,
    required: true,
  }),
  protocol: choice(['http', 'https', 'tcp'], {
    help: 'Protocol of the target. With tcp, the endpoint accepts no HTTP requests.',
    default: 'http',
  }),
  host: text({
    ifEmpty: 'refused',
    allowed: 'preserve, rewrite, or a host such as app.internal:8080',
    help:
      "Host header sent to the target. preserve: the client's Host (default for http). " +
      'rewrite: the TLS server name if set, otherwise the target address (default for ' +
      'https).',
  }),
  serverName: text({
    ifEmpty: 'refused',
    help: 'For https: name to verify in the certificate, if it differs from the target.',
  }),
  rootCas: path({
    ifEmpty: 'refused',
    help: "For https: PEM file of CA certificates to trust instead of the agent's default CAs.",
  }),
  insecureSkipVerify: flag({
    help: 'For https: accept any certificate. This allows man-in-the-middle attacks.',
  }),
  tenant: tenantFlag,
})

const SET_SERVICE = {
  route: 'PUT /services/{id}',
  query: tenantQuery,
  body: toSettings,
  done: 'service %s set',
} as const

export const COMMANDS: readonly Command[] = [
  listCommand(SERVICES, {
    summary: 'List network services',
    description: 'A service is online while an agent in its network can reach its target.',
    examples: ['', '--via site-a'],
    flags: section({ via: filter('Filter by network.'), tenant: tenantFilter }),
    query: (flags) => flags,
  }),
  customCommand({
    name: 'service create',
    arguments: '<endpoint>',
    summary: "Expose a target in an agent's network as an endpoint",
    description:
      "The endpoint has domains, access rules and metrics like any other. The network's agent " +
      '(piko agent network) must allow the target.',
    examples: [
      'acme-db --via site-a --target 10.0.0.7:5432 --protocol tcp',
      'acme-wiki --via site-a --target wiki.corp.example:80',
    ],
    flags: section({
      ...serviceFlags.fields,
      replace: flag({ help: 'Replace an existing service, as "piko service set" does.' }),
    }),
    routes: ['POST /services'],
    run: async (invocation) =>
      runWrite<typeof serviceFlags>(
        invocation,
        invocation.flags.replace
          ? SET_SERVICE
          : {
              route: 'POST /services',
              query: tenantQuery,
              body: (flags, id) => ({ id, ...toSettings(flags) }),
              done: 'service %s created',
            },
      ),
  }),
  writeCommand({
    name: 'service set',
    arguments: '<endpoint>',
    summary: 'Create a network service, or replace all its settings',
    examples: ['acme-api --via site-a --target api.corp:443 --protocol https'],
    flags: serviceFlags,
    ...SET_SERVICE,
  }),
  writeCommand({
    name: 'service delete',
    arguments: '<endpoint>',
    summary: 'Delete a network service',
    description: 'Its open connections are closed.',
    examples: ['acme-db'],
    ...IN_TENANT,
    of: SERVICES,
    route: 'DELETE /services/{id}',
    done: 'service %s deleted',
  }),
]

function toSettings(flags: ConfigOf<typeof serviceFlags>): Record<string, unknown> {
  const { via, target, protocol, host, serverName, rootCas, insecureSkipVerify } = flags
  return omitEmpty({
    via,
    target,
    protocol,
    host,
    server_name: serverName,
    root_cas: rootCas && readCaFile(rootCas),
    insecure_skip_verify: insecureSkipVerify,
  })
}

function readCaFile(file: string): string {
  try {
    return readCaBundle(file, 'root_cas').toString()
  } catch (error) {
    throw new UsageError(describeError(error))
  }
}
