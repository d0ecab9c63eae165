import type { CreatedJoinKeyDocument } from '#server/features/agents/enrollment/join-key-operations.ts'
import { type ClientCommands, JOIN_KEY_FILE, pickAgentName } from '../api/client-commands.ts'
import { comment, formatYaml } from '../init/format-yaml.ts'
import { splitImage } from '../init/image-reference.ts'
import { formatChart, isPublished, PUSH_COMMAND, selectImage } from '../init/release-location.ts'

/** The agent chart truncates `fullnameOverride` to this length. */
export const FULLNAME_LENGTH_MAX = 50
const SECRET_NAME = 'join-key'
const IMAGE_HINT = `Set image.repository to a Piko image that you can pull. To make one, run:
  ${PUSH_COMMAND}`

/** What the instructions for a new join key are built from. They never contain its secret. */
interface JoinOptions {
  readonly key: Omit<CreatedJoinKeyDocument, 'key'>
  readonly commands: ClientCommands
  /** The allowlist of a network agent. If it is empty, the agent exposes an HTTP service. */
  readonly allow: readonly string[]
  readonly image: string
  readonly installFlags: readonly string[]
  /** The names of the enrolled devices that the key's `names` match. */
  readonly takenNames: ReadonlySet<string>
}

/** Formats the shell command that enrolls one machine. */
export function formatMachineSteps(options: JoinOptions): string {
  const { key, commands, allow, takenNames, installFlags } = options
  const name = pickAgentName(key.names, takenNames)
  const serviceTarget = allow.length > 0 ? { allow: allow.join(',') } : { port: 3_000 }
  const endpointId = pickEndpoint(key, name)
  const enrollment = { name, tenantId: key.tenant_id, endpointId, serviceTarget, installFlags }
  const nameHint =
    key.uses > 1 && name !== key.names
      ? `# Give each device its own --connect.name that matches ${key.names}.\n`
      : ''
  const typeHint =
    allow.length === 0 && key.shared?.length > 0
      ? '# This exposes an HTTP service. For a network agent, create the key with --allow.\n'
      : ''
  return `${typeHint}${nameHint}# Save the key as ${JOIN_KEY_FILE} on the device, and run:
${commands.enrollAgentCommand(enrollment)}\n`
}

/**
 * Formats the shell commands that install the agent chart. They use `helm install`, because an
 * upgrade would overwrite the allowlist and replica count of an existing release.
 */
export function formatKubernetesSteps(options: JoinOptions): string {
  const release = toReleaseName(options.key.names)
  const kubectl = `kubectl --namespace ${release}`
  const chart = formatChart('piko-agent')
  const place = isPublished() ? '' : ' in a copy of the Piko repository,'
  const scaleHint = `# Devices with these names exist. If they are not this release's pods, append
# a suffix to fullnameOverride. If they are, replace the helm command with this
# one, which keeps their allowlist:
#   helm upgrade ${release} ${chart} --namespace ${release} --reuse-values --set replicaCount=N\n`
  return `# Save the key as ${JOIN_KEY_FILE},${place} and run:
{ kubectl get namespace ${release} >/dev/null 2>&1 ||
  kubectl create namespace ${release}; } &&
${kubectl} create secret generic ${SECRET_NAME} \\
  --from-file=join-key=${JOIN_KEY_FILE} --dry-run=client --output yaml |
  ${kubectl} apply --filename - &&
helm install ${release} ${chart} --namespace ${release} --values - <<'EOF'
${formatValues(options, release)}EOF
${options.takenNames.size > 0 ? scaleHint : ''}`
}

/** Returns the chart's `fullnameOverride`. For a prefix, the pod names `<result>-N` match it. */
export function toReleaseName(names: string): string {
  if (names.endsWith('*')) return names.replace(/-?\*$/, '') || 'piko-agent'
  return names.slice(0, FULLNAME_LENGTH_MAX).replace(/-0?$/, '')
}

function formatValues(options: JoinOptions, release: string): string {
  const { key, commands, allow } = options
  const image = selectImage(options.image)
  const isPrefix = key.names.endsWith('*')
  const podName = `${release}-0`
  const name = isPrefix ? podName : key.names
  const destination = allow.length > 0 ? { protocol: 'network', allow } : { addr: 'my-service:80' }
  return formatYaml(image === '' ? IMAGE_HINT : '', {
    image: splitImage(image || 'piko'),
    fullnameOverride: release,
    // All pods have the same listener, which only replicas may share.
    replicaCount: isPrefix && key.shared?.length > 0 ? Math.min(2, key.uses) : 1,
    enrollment: { existingSecret: SECRET_NAME },
    config: {
      connect: { url: commands.agentUrl, name: name === podName ? undefined : name },
      listeners: comment(allow.length > 0 ? '' : 'Set addr to the Service to expose.', [
        { endpoint_id: pickEndpoint(key, name), ...destination },
      ]),
    },
  }).replaceAll(/^\n/gm, '')
}

/** Prefers a shared endpoint. */
function pickEndpoint({ shared, listen }: JoinOptions['key'], name: string): string {
  const [pattern = name] = [...shared, ...listen]
  return pattern.replaceAll('{name}', name).replace(/\*$/, '1')
}
