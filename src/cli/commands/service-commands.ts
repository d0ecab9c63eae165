import { TARGET_FORMAT_HINT } from '../../protocol/target.ts'
import { path } from '../../config/schema/file-fields.ts'
import { flag } from '../../config/schema/number-fields.ts'
import { section } from '../../config/schema/section.ts'
import { choice, text } from '../../config/schema/text-fields.ts'
import { readCaBundle } from '../../net/tls/pem-files.ts'
import type { ServiceDocument } from '../../server/features/services/service-operations.ts'
import { describeError } from '../../std/errors.ts'
import type { Command } from '../command.ts'
import { UsageError } from '../usage.ts'
import { defineAdminCommand } from './admin-commands.ts'
import { defineListCommand } from './list-commands.ts'

const tenantFlag = text({
  ifEmpty: 'refused',
  help: 'Tenant of the network service and its network.',
})

const listCommand = defineListCommand({
  word: 'services',
  summary: 'List network services',
  description: 'A network service is online while an agent in its network can reach its target.',
  examples: ['piko status services --via site-a --output table'],
  flags: section({
    via: text({ ifEmpty: 'harmless', help: 'Filter by network.' }),
    tenant: text({ ifEmpty: 'harmless', help: 'Filter by tenant.' }),
  }),
  query: (flags) => ({ limit: '1000', ...flags }),
  headings: ['SERVICE', 'TENANT', 'STATE', 'VIA', 'TARGET', 'PROTOCOL', 'CAUSE'],
  toRow: ({ id, tenant_id: tenantId, state, via, target, protocol, cause }: ServiceDocument) => [
    id,
    tenantId,
    state,
    via,
    target,
    protocol,
    cause ?? '',
  ],
})

const createCommand = defineAdminCommand({
  word: 'service create',
  arguments: '<endpoint>',
  summary: "Expose a target in an agent's network as an endpoint",
  description:
    "The endpoint has domains, access rules and metrics like any other. The network's agent " +
    '(piko agent network) must allow the target.',
  examples: [
    'piko admin service create acme-db --via site-a --target 10.0.0.7:5432 --protocol tcp',
    'piko admin service create acme-wiki --via site-a --target wiki.corp.example:80',
    'piko admin service create acme-api --via site-a --target api.corp:443 --protocol https',
  ],
  flags: section({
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
    replace: flag({ help: 'Replace an existing network service with the same name.' }),
  }),
  buildCall: ({ positionals: [id = ''], flags }) => {
    const { via, target, protocol, host, serverName, rootCas } = flags
    // Omit unset properties, because older nodes reject unknown ones.
    const settings = {
      via,
      target,
      protocol,
      ...(host !== '' && { host }),
      ...(serverName !== '' && { server_name: serverName }),
      ...(rootCas !== '' && { root_cas: readCaFile(rootCas) }),
      ...(flags.insecureSkipVerify && { insecure_skip_verify: true }),
    }
    return {
      operation: `create service ${JSON.stringify(id)}`,
      query: { tenant: flags.tenant },
      ...(flags.replace
        ? { method: 'PUT', path: servicePath(id), body: settings }
        : { method: 'POST', path: 'services', body: { id, ...settings } }),
    }
  },
})

const removeCommand = defineAdminCommand({
  word: 'service delete',
  arguments: '<endpoint>',
  summary: 'Delete a network service',
  description: "The service's open connections are closed.",
  examples: ['piko admin service delete acme-db'],
  flags: section({ tenant: tenantFlag }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    operation: `delete service ${JSON.stringify(id)}`,
    method: 'DELETE',
    path: servicePath(id),
    query: flags,
  }),
})

export const COMMANDS: readonly Command[] = [listCommand, createCommand, removeCommand]

function readCaFile(file: string): string {
  try {
    return readCaBundle(file, 'root_cas').toString()
  } catch (error) {
    throw new UsageError(describeError(error))
  }
}

function servicePath(id: string): string {
  return `services/${encodeURIComponent(id)}`
}
