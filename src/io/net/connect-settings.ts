import { withFileVariant } from '../config/schema/file-fields.ts'
import { duration } from '../config/schema/number-fields.ts'
import type { Diagnostic } from '../config/schema/section.ts'
import { bearerToken, text, url } from '../config/schema/text-fields.ts'
import { validateEndpointId } from './endpoint-id.ts'
import { clientTlsSection } from './tls/settings.ts'

/**
 * Settings for connecting to a Piko port. `retryHelp` is a sentence about retries that is appended
 * to the timeout's help text.
 */
export function connectFields(retryHelp: string) {
  return {
    ...withFileVariant(
      'token',
      bearerToken({
        basic: true,
        variable: 'PIKO_TOKEN',
        sentTo: 'PIKO_URL',
        help: 'Token to authenticate with.',
        reload: true,
      }),
    ),
    timeoutMs: duration({
      default: '30s',
      required: true,
      help: `Timeout for each connection attempt. ${retryHelp}`,
    }),
    ...withFileVariant(
      'proxyUrl',
      url({
        ifEmpty: 'harmless',
        help:
          'HTTP or HTTPS proxy to tunnel through with CONNECT, such as ' +
          'http://user:password@proxy:3128. Defaults to the HTTPS_PROXY (for https URLs), ' +
          'HTTP_PROXY or ALL_PROXY environment variable. Hosts in NO_PROXY bypass the proxy.',
      }),
    ),
    tls: clientTlsSection('Piko'),
  }
}

/** A setting that holds a valid endpoint ID. */
export function endpointIdField(help: string, { isOptional = false } = {}) {
  return text({
    ...(isOptional ? { ifEmpty: 'harmless' as const } : { required: true as const }),
    help,
    allowed:
      'up to 255 bytes, with no control characters (such as a CR from a Windows line ending)',
    check: (id) => (isOptional && id === '' ? undefined : validateEndpointId(id, '')),
  })
}

/**
 * Validates the endpoint IDs in the list setting at `settingPath`. Yields an error for each ID
 * that is too long when combined with the tenant ID.
 */
export function* validateEndpointIdLengths(
  settingPath: string,
  items: readonly { readonly endpointId: string; readonly tenantId?: string }[],
  tenantId: string,
): Generator<Diagnostic> {
  for (const [index, item] of items.entries()) {
    if (item.endpointId === '') continue
    const error = validateEndpointId(item.endpointId, item.tenantId || tenantId)
    if (error !== undefined) yield { at: settingPath, text: `${settingPath}[${index}]: ${error}` }
  }
}
