import { isIP } from 'node:net'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { bytes, duration, flag, integer } from '#io/config/schema/number-fields.ts'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import { list, section, type ConfigOf } from '#io/config/schema/section.ts'
import { address, sharedSecret, text } from '#io/config/schema/text-fields.ts'
import { isIpAddress, parseHostPort } from '#std/host-port.ts'

/**
 * The minimum secret length, equal to the length of the derived keys. Anyone who guesses the secret
 * can impersonate a node.
 */
const SECRET_BYTES_MIN = 32

function validateSecret(value: SecretText): string | undefined {
  const isSecretTooShort = value.isSet && value.byteLength < SECRET_BYTES_MIN
  return isSecretTooShort ? `secret must be at least ${SECRET_BYTES_MIN} bytes long` : undefined
}

const SECRET_HINT = `at least ${SECRET_BYTES_MIN} bytes, such as the output of openssl rand -hex 32`

const JOIN_FORMAT_HELP = 'a host or host:port, such as piko.internal or 10.0.0.1:8003'

function validateJoinAddress(node: string): string | undefined {
  if (node.includes('://')) return 'join addresses must not be URLs; omit the scheme and the path'
  const host = parseHostPort(node)?.host ?? node
  return isIP(host) !== 0 || isIpAddress(host) || !/[\s/:@,]/.test(host)
    ? undefined
    : 'join contains an invalid address'
}

export const clusterSection = section(
  {
    nodeId: text({
      ifEmpty: 'harmless',
      basic: true,
      help: 'Node ID, which must be unique in the cluster. Generated randomly if empty.',
    }),
    nodeIdPrefix: text({
      ifEmpty: 'harmless',
      help: 'Prefix for the randomly generated node ID, such as the hostname.',
    }),
    join: list({
      ifEmpty: 'harmless',
      of: text({
        ifEmpty: 'harmless',
        help: 'A node.',
        allowed: JOIN_FORMAT_HELP,
        check: validateJoinAddress,
      }),
      basic: true,
      help:
        'Addresses of the nodes to join, or a DNS name that resolves to them. The port is ' +
        'optional. Every resolved address is tried, and names are re-resolved periodically. ' +
        'All nodes can use the same list. If the list resolves only to the node itself, the ' +
        'node starts immediately.',
    }),
    joinTimeoutMs: duration({
      default: '1m',
      required: true,
      help:
        'How long a starting node waits to sync records and endpoints from the nodes in its ' +
        'join list.',
    }),
    waitForSilent: flag({
      default: true,
      variable: 'PIKO_WAIT_FOR_SILENT',
      help:
        'Whether a starting node waits for unresponsive addresses in the join list, because ' +
        'those nodes may have records that it lacks. Disable this only in a single-node ' +
        "cluster, where it avoids waiting for the node's own previous address in a stale DNS " +
        'answer.',
    }),
    abortIfJoinFails: flag({
      default: true,
      help:
        'Whether startup fails when no node in the join list responds. This does not apply ' +
        'to a node whose own address is in the list. If disabled, the node starts alone.',
    }),
    ...withFileVariant(
      'secret',
      sharedSecret({
        basic: true,
        allowed: SECRET_HINT,
        check: validateSecret,
        help:
          'Secret shared by all nodes, used to encrypt and authenticate all traffic between ' +
          'them. Without it, firewall the gossip port so that only nodes can reach it.',
      }),
    ),
    ...withFileVariant(
      'previousSecrets',
      list({
        ifEmpty: 'harmless',
        of: sharedSecret({ help: 'A secret.', allowed: SECRET_HINT, check: validateSecret }),
        help:
          'Additional secrets to accept while rotating the cluster secret, such as the ' +
          'previous or the next one.',
      }),
    ),
    insecure: flag({
      help:
        'Whether to allow the gossip port to stay open without cluster.secret when other ' +
        'ports require authentication. Any host that can reach the gossip port can then ' +
        'bypass that authentication.',
    }),
    gossip: section({
      bindAddr: address({
        ifEmpty: 'deliberate',
        default: ':8003',
        help:
          'Address to listen on for traffic from other nodes, over both UDP and TCP. If ' +
          'proxy.bind_addr is a loopback address and advertise_addr is not set, the default is ' +
          'port 8003 of that loopback address.',
      }),
      advertiseAddr: address({
        ifEmpty: 'harmless',
        help:
          'Address to advertise to other nodes. A hostname is resolved once, at startup. If ' +
          'the host is omitted, Piko uses the local IP address through which this machine ' +
          'reaches the join addresses.',
      }),
      intervalMs: duration({
        default: '100ms',
        min: '10ms',
        help: 'Interval between gossip rounds.',
      }),
      maxPacketSize: bytes({
        default: 1_400,
        min: 1_200,
        max: 65_000,
        help: 'Maximum size of a gossip datagram.',
      }),
      maxConnections: integer({
        default: 1_024,
        min: 1,
        help:
          'Maximum number of concurrent connections to the gossip port. Connections from ' +
          'cluster nodes and from unknown hosts both count.',
      }),
      maxStrangerPackets: integer({
        default: 2_000,
        min: 1,
        help:
          'Rate limit for incoming gossip datagrams, per second. Above this rate, only ' +
          'datagrams from known nodes are accepted.',
      }),
    }),
  },
  { help: 'How nodes discover each other and share which endpoints they serve.' },
)

export type ClusterConfig = ConfigOf<typeof clusterSection>
