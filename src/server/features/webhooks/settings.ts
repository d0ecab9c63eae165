import { withFileVariant } from '#io/config/schema/file-fields.ts'
import { items, list, section, type ConfigOf } from '#io/config/schema/section.ts'
import { choice, secret, text, url } from '#io/config/schema/text-fields.ts'
import { EVENT_PATTERNS } from '../../base/events/event-filter.ts'
import { validateSecrets } from './webhook-signature.ts'

const webhookSection = section(
  {
    url: url({ ifEmpty: 'harmless', help: 'URL that receives each event as a POST request.' }),
    ...withFileVariant(
      'secret',
      secret({
        ifEmpty: 'harmless',
        followsFile: true,
        help:
          'Secret used to sign the requests, in the Standard Webhooks format: whsec_ ' +
          'followed by 24 to 64 random bytes in base64. To rotate it, list both the new and ' +
          'the old secret, separated by a space.',
      }),
    ),
    events: list({
      ifEmpty: 'deliberate',
      of: choice(EVENT_PATTERNS, { help: 'An event type, or a group such as endpoint.*' }),
      help: 'Event types to send, or groups such as endpoint.*. By default all events are sent.',
    }),
    tenants: list({
      ifEmpty: 'deliberate',
      of: text({ ifEmpty: 'harmless', help: 'A tenant ID.' }),
      help:
        'Send only the events of these tenants. By default all events are sent, including ' +
        'those with no tenant.',
    }),
  },
  {
    *check({ url: target, secret: key }) {
      if (target === '') yield { at: 'url', text: '"url" is required' }
      if (!key.isSet) {
        yield (
          '"secret" is required: without it, receivers cannot distinguish Piko\'s events ' +
          'from forged ones'
        )
      } else {
        const error = validateSecrets(key.reveal())
        if (error !== undefined) yield { at: 'secret', text: `"secret" ${error}` }
      }
    },
  },
)

export const webhookItems = items(webhookSection, {
  ifEmpty: 'harmless',
  reload: true,
  itemName: { noun: 'webhook', by: 'url' },
  help:
    'Webhooks that receive cluster events, for example when a node, endpoint or agent goes ' +
    'online or offline, a certificate is about to expire, or a limit is exceeded. Must be ' +
    'the same on all nodes. Each event is sent by only one node.',
})

export type WebhookConfig = ConfigOf<typeof webhookSection>
