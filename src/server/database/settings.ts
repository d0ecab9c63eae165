import { orFile } from '../../config/schema/file-fields.ts'
import { secret, text } from '../../config/schema/text-fields.ts'
import { urlMistake } from './database-url.ts'

/** Where a node keeps what must outlive it. */
export const stateFields = {
  stateDir: text({
    help:
      'Directory of this node for what must outlive it: tenants made at run time, blocked ' +
      'endpoints, revoked tokens and the counts of usage. Made if missing. Without it or ' +
      'state_url they last as long as one node of the cluster runs.',
  }),
  ...orFile(
    'stateUrl',
    secret({
      allowed: 'a URL, as in postgres://piko:password@db.internal/piko?sslmode=verify-full',
      check: (url) => (url.isSet ? urlMistake(url.reveal()) : undefined),
      help:
        'A PostgreSQL database that keeps the same for all nodes, which then need no state_dir. ' +
        'Traffic goes on while it is away.',
    }),
  ),
}
