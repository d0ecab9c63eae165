import { isIP } from 'node:net'
import { orFile } from '../../config/schema/file-fields.ts'
import { bytes, duration, flag, integer } from '../../config/schema/number-fields.ts'
import type { SecretText } from '../../config/schema/secret-text.ts'
import { list, section, type ConfigOf } from '../../config/schema/section.ts'
import { address, sharedSecret, text } from '../../config/schema/text-fields.ts'
import { isIpAddress, parseHostPort } from '../../std/host-port.ts'

/** As long as the keys that are derived from it. Whoever guesses the secret can act as a node. */
const SECRET_BYTES_MIN = 32

function secretMistake(value: SecretText): string | undefined {
  const isShort = value.isSet && value.byteLength < SECRET_BYTES_MIN
  return isShort ? `secret has fewer than ${SECRET_BYTES_MIN} bytes` : undefined
}

const SECRET_ALLOWED = `at least ${SECRET_BYTES_MIN} bytes, as of openssl rand -hex 32`

const JOIN_ALLOWED = 'a host or host:port, as in piko.internal or 10.0.0.1:8003'

function joinMistake(node: string): string | undefined {
  if (node.includes('://')) return 'join takes no URL; leave out the scheme and the path'
  const host = parseHostPort(node)?.host ?? node
  return isIP(host) !== 0 || isIpAddress(host) || !/[\s/:@,]/.test(host)
    ? undefined
    : 'join has what is not an address'
}

export const clusterSection = section(
  {
    nodeId: text({
      ifEmpty: 'harmless',
      basic: true,
      help: 'Name of the node, unique in the cluster. Random when empty.',
    }),
    nodeIdPrefix: text({
      ifEmpty: 'harmless',
      help: 'Put in front of a random node id, such as the name of the host.',
    }),
    join: list({
      ifEmpty: 'harmless',
      of: text({ ifEmpty: 'harmless', help: 'A node.', allowed: JOIN_ALLOWED, check: joinMistake }),
      basic: true,
      help:
        'Nodes to join: addresses, or a domain that resolves to the nodes (every one of its ' +
        'addresses is tried, and the name is looked up again for ever). The port is optional. ' +
        'All nodes can have the same list: a node that finds only itself begins at once.',
    }),
    joinTimeoutMs: duration({
      default: '1m',
      required: true,
      help: 'How long a starting node waits for the records and endpoints of the nodes to join.',
    }),
    waitForSilent: flag({
      default: true,
      variable: 'PIKO_WAIT_FOR_SILENT',
      help:
        'Whether a starting node waits for addresses that do not answer, since they may hide ' +
        'nodes with records that it lacks. Turn it off only in a cluster of one node, where ' +
        'DNS may still give the address that this node had before.',
    }),
    abortIfJoinFails: flag({
      default: true,
      help:
        'Whether a node fails to start when none of the nodes to join answers, and it is not ' +
        'among them itself. Turned off, it begins without them.',
    }),
    ...orFile(
      'secret',
      sharedSecret({
        basic: true,
        allowed: SECRET_ALLOWED,
        check: secretMistake,
        help:
          'Shared by all nodes: encrypts and authenticates everything between them. Without it, ' +
          'block the gossip port for every host except the nodes.',
      }),
    ),
    previousSecrets: list({
      ifEmpty: 'harmless',
      of: sharedSecret({ help: 'A secret.', allowed: SECRET_ALLOWED, check: secretMistake }),
      help: 'Secrets that are still, or already, accepted while the secret is being replaced.',
    }),
    insecure: flag({
      help:
        'Whether the gossip port is open without a secret where other ports have keys: every ' +
        'host that reaches it then gets around the keys.',
    }),
    gossip: section({
      bindAddr: address({
        ifEmpty: 'deliberate',
        default: ':8003',
        help: 'Address that nodes connect to, UDP and TCP.',
      }),
      advertiseAddr: address({
        ifEmpty: 'harmless',
        help:
          'Address that other nodes are told to use. A name is resolved once, at the start. ' +
          'Without a host: the address from which this machine reaches the nodes to join.',
      }),
      intervalMs: duration({ default: '100ms', min: '10ms', help: 'How often the node gossips.' }),
      maxPacketSize: bytes({
        default: 1_400,
        min: 1_200,
        max: 65_000,
        help: 'Largest datagram sent.',
      }),
      maxConnections: integer({
        default: 1_024,
        min: 1,
        help: 'Connections to the gossip port at once, of nodes and of strangers.',
      }),
      maxStrangerPackets: integer({
        default: 2_000,
        min: 1,
        help:
          'Datagrams a second that are received from any address; above that, only those from ' +
          'addresses of known nodes.',
      }),
    }),
  },
  { help: 'How nodes find each other and share what endpoints they serve.' },
)

export type ClusterConfig = ConfigOf<typeof clusterSection>
