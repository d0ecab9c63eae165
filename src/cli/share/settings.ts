import { BODY_BYTES_MAX, BODY_LIMIT_MAX } from '#agent/inspector/body-budget.ts'
import { agentHttpConfig } from '#agent/settings.ts'
import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { bytes, flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { address, choice, sharedSecret, text } from '#io/config/schema/text-fields.ts'
import { LOG_LEVELS } from '#io/log/logger.ts'
import { isLoopback } from '#std/host-port.ts'
import { isShareName } from './share-name.ts'

const { connect, log, hostHeader, requestHeaders, responseHeaders, timeoutMs, tls, password } =
  agentHttpConfig.fields
const { joinKey: _joinKey, joinKeyFile: _joinKeyFile, ...connectFields } = connect.fields

/** The agent settings that `piko tcp` accepts. */
export const tcpShareConfig = section({
  connect: section(connectFields, { help: 'How to connect to Piko. Overrides the login.' }),
  log: section({
    ...log.fields,
    level: choice(LOG_LEVELS, { default: 'error', help: 'Log messages of this level and above.' }),
  }),
})

/** The agent settings that `piko http` accepts. */
export const httpShareConfig = section({
  hostHeader,
  requestHeaders,
  responseHeaders,
  timeoutMs,
  httpClient: section({ maxConns: agentHttpConfig.fields.httpClient.fields.maxConns }),
  tls,
  ...tcpShareConfig.fields,
})

export const tcpShareFlags = section({
  name: text({
    ifEmpty: 'refused',
    allowed: 'letters and digits, with single hyphens between them',
    help: 'Name to use after your account’s prefix. Defaults to the port.',
    check: (name) => (name === '' || isShareName(name) ? undefined : 'invalid name'),
  }),
  output: choice(['text', 'json'], { help: 'Output format. json prints one object per line.' }),
})

export const httpShareFlags = section({
  ...tcpShareFlags.fields,
  ...withFileVariant(
    'password',
    sharedSecret({
      ...password.options,
      ifEmpty: 'refused',
      help: 'Require a password. Without a value, one is generated and printed.',
    }),
  ),
  private: flag({ help: 'Admit only clients that authenticate with the node.' }),
  inspector: flag({
    default: true,
    help:
      'Serve the inspector on 127.0.0.1:4040 or the next free port. ' +
      '--no-inspector disables it.',
  }),
  inspectorAddr: address({
    ifEmpty: 'refused',
    allowed: 'a loopback address and port, as in 127.0.0.1:4041 or [::1]:4041',
    help: 'Serve the inspector on this loopback address, such as 127.0.0.1:4041.',
    check: (addr) =>
      addr === undefined || isLoopback(addr.host)
        ? undefined
        : 'the inspector listens only on loopback',
  }),
  inspectorUsers: choice(['owner', 'all'], {
    help: 'Which local users may open the inspector.',
  }),
  inspectorMaxBodyBytes: bytes({
    default: BODY_BYTES_MAX,
    min: BODY_BYTES_MAX,
    max: BODY_LIMIT_MAX,
    help: 'Largest request body that the inspector keeps for a replay, up to 25MiB.',
  }),
})
