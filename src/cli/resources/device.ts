import { flag } from '#io/config/schema/number-fields.ts'
import { section, list } from '#io/config/schema/section.ts'
import { text, choice } from '#io/config/schema/text-fields.ts'
import { labelList } from '#io/net/label-settings.ts'
import type {
  AgentVersionsDocument,
  ListedAgentDocument,
} from '#server/features/agents/directory/agent-operations.ts'
import { getCommand, listCommand, writeCommand } from '../api/api-command.ts'
import { type Collection, FULL_PAGE, omitEmpty } from '../api/api-session.ts'
import { IN_TENANT, searchFilter, tenantFilter, tenantFlag } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'

export const DEVICES: Collection<ListedAgentDocument> = {
  command: 'device list',
  route: 'GET /agents',
  key: 'agents',
  label: 'devices',
  query: { ...FULL_PAGE, state: 'all' },
  id: 'name',
  columns: {
    NAME: 'name',
    TENANT: 'tenant_id',
    STATE: 'state',
    ENROLLED: ({ enrollment }) => (enrollment ? 'yes' : 'no'),
    'LAST SEEN': 'last_seen',
    VERSION: 'version',
    GROUP: ({ update }) => update?.group,
    'FAILED UPDATE': ({ update }) =>
      update?.failure && `${update.failure.version} (${update.failure.reason})`,
    ADDRESS: 'address',
    LABELS: 'labels',
    ENDPOINTS: 'endpoints',
  },
  optional: [
    'ENROLLED',
    'LAST SEEN',
    'VERSION',
    'GROUP',
    'FAILED UPDATE',
    'ADDRESS',
    'ENDPOINTS',
    'LABELS',
  ],
}

const VERSIONS: Collection<AgentVersionsDocument['versions'][number]> = {
  command: 'device versions',
  route: 'GET /agent-versions',
  key: 'versions',
  label: 'devices',
  id: 'version',
  columns: {
    VERSION: 'version',
    GROUP: 'group',
    ONLINE: 'online',
    OFFLINE: 'offline',
    FAILED: 'failed',
  },
}

const ONE_DEVICE = { arguments: '<name>', examples: ['pump-17'], of: DEVICES, ...IN_TENANT }

export const COMMANDS: readonly Command[] = [
  listCommand(DEVICES, {
    summary: 'List devices: the agents that the cluster knows',
    description:
      'A device without a connection is "gone", and a revoked one is "removed". ' +
      'To enroll a device, use "piko join-key create". An agent that uses a token instead is ' +
      'listed under its self-reported name. --search matches names, versions, platforms, ' +
      'addresses, labels (region=eu), endpoints, join key IDs, key fingerprints, ' +
      'update-group=<group> and update-failed.',
    examples: ['', '--state gone --search fleet=pumps'],
    flags: section({
      search: searchFilter,
      tenant: tenantFilter,
      state: choice(['all', 'online', 'gone', 'pending', 'removed'], {
        help: 'Show only devices in this state.',
      }),
    }),
    query: ({ search: q, ...query }) => ({ q, ...query }),
  }),
  listCommand(VERSIONS, {
    summary: 'Count devices by version and update group',
    description:
      'An offline device counts under the version that it last ran. A device without a group ' +
      'has no automatic updates. FAILED counts the devices whose latest update failed.',
    examples: [''],
    flags: section({ tenant: tenantFilter }),
    query: ({ tenant }) => ({ tenant }),
  }),
  getCommand({
    ...ONE_DEVICE,
    name: 'device get',
    summary: 'Show a device and its enrollment',
    route: 'GET /agents/{name}',
  }),
  writeCommand({
    ...ONE_DEVICE,
    name: 'device approve',
    summary: 'Approve a pending device',
    description:
      'An agent can be pending approval because it is new, it was re-imaged, or the cluster ' +
      "lost its enrollment. Compare its key fingerprint with the one in the agent's log. If " +
      'the enrollment was lost, --key-fingerprint is required. The agent connects on its next ' +
      'retry.',
    flags: section({
      tenant: tenantFlag,
      keyFingerprint: text({
        ifEmpty: 'refused',
        help: 'Only approve the key pair with this fingerprint.',
      }),
    }),
    route: 'POST /agents/{name}/approve',
    query: ({ tenant, keyFingerprint }) => ({ tenant, key_fingerprint: keyFingerprint }),
    done: 'device %s approved',
  }),
  writeCommand({
    ...ONE_DEVICE,
    name: 'device reject',
    summary: "Reject a re-imaged device's new key pair",
    description: 'The enrolled device keeps its access. The new key pair is refused for 30 days.',
    flags: section({
      tenant: tenantFlag,
      keyFingerprint: text({
        ifEmpty: 'refused',
        help: 'Only reject the key pair with this fingerprint.',
      }),
    }),
    route: 'POST /agents/{name}/reject',
    query: ({ tenant, keyFingerprint }) => ({ tenant, key_fingerprint: keyFingerprint }),
    done: 'new key pair of device %s rejected',
  }),
  writeCommand({
    ...ONE_DEVICE,
    name: 'device update',
    summary: 'Change the labels or endpoints of a device',
    description:
      "Each flag replaces the existing list. Within 2 s, all nodes close the agent's tunnels " +
      'for endpoints that --listen no longer allows.',
    examples: ['pump-17 --labels fleet=pumps --labels site=basel', "pump-17 --listen '{name}'"],
    flags: section({
      tenant: tenantFlag,
      listen: list({
        ifEmpty: 'refused',
        help:
          "The agent's endpoints, including shared ones: ids, or prefixes ending in *. {name} " +
          "is the agent's name.",
      }),
      labels: labelList({ ifEmpty: 'refused', help: "The agent's labels in the agent list." }),
      dropLabels: flag({ help: "Remove all of the agent's labels." }),
    }),
    route: 'PATCH /agents/{name}',
    body: ({ listen, labels, dropLabels }) =>
      omitEmpty({
        listen,
        labels: (labels.length > 0 || dropLabels) && Object.fromEntries(labels),
      }),
    done: 'device %s updated',
  }),
  writeCommand({
    ...ONE_DEVICE,
    name: 'device revoke',
    summary: "Revoke an enrolled device's access",
    description:
      'Within 2 s, all nodes close its tunnels, and its state becomes "removed". Its name and' +
      ' key pair are rejected until you run "piko device delete". To refuse only a re-imaged' +
      ' device, use "piko device reject".',
    route: 'POST /agents/{name}/remove',
    done: 'device %s revoked',
  }),
  writeCommand({
    ...ONE_DEVICE,
    name: 'device delete',
    summary: "Delete a device's enrollment and free its name",
    description:
      'The name and key pair can then enroll again. If the device was lost, delete its join ' +
      'key first, because the device may still hold a copy.',
    route: 'DELETE /agents/{name}',
    done: (result) =>
      'warnings' in result ? 'device %s revoked, but not deleted' : 'device %s deleted',
  }),
]
