import { duration } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { DEFAULT_UPDATE_GROUP, validateUpdateGroup } from '#core/protocol/updates.ts'

/** The flags of `piko install agent` that control automatic updates. */
export const updateFlags = section({
  updateKey: text({
    ifEmpty: 'refused',
    help:
      'Enables automatic updates to builds that this key signed. A file of public keys, or the ' +
      'base64 text of a PEM public key on one line. The holder of the private key can run code ' +
      'as root on this machine. "none" disables updates. A reinstall keeps the update settings.',
  }),
  updateGroup: text({
    ifEmpty: 'refused',
    default: DEFAULT_UPDATE_GROUP,
    help: 'Group whose rollout this agent follows.',
    check: validateUpdateGroup,
  }),
  updateIntervalMs: duration({
    default: '6h',
    min: '1m',
    max: '30d',
    help: 'Time between checks for an update. A random delay adds up to 10 minutes.',
  }),
})
