import { DENIALS } from '../../../auth/denial.ts'
import { whenKnown } from '../../../auth/port-gate.ts'
import { readUsersFile } from '../../../auth/users-file.ts'
import { FileWatch } from '../../../config/reload/file-watch.ts'
import { fieldValue, withoutField } from '../../../http/fields.ts'
import type { Logger } from '../../../log/logger.ts'
import { type LocalReply, requestError } from '../../../net/http/local-reply.ts'
import { describeError } from '../../../std/errors.ts'
import type { AccessMethod, Identification } from '../../policy/access-method.ts'
import type { AccessRules } from '../../policy/access-rules.ts'
import type { AccessRule } from '../../policy/access-settings.ts'
import type { FilteredRequest } from '../../policy/request-filter.ts'
import { defineFeature } from '../feature.ts'
import { BcryptThread } from './bcrypt-thread.ts'
import { UserList } from './user-list.ts'

/** RFC 7617 §2.1. Browsers show no realm, and keep a password for one origin. */
const CHALLENGE = { 'WWW-Authenticate': 'Basic realm="piko", charset="UTF-8"' } as const

/** It counts towards a ban, like a bad token. */
const WRONG = { ...DENIALS['invalid-token'], error: 'wrong user or password', fields: CHALLENGE }
const BUSY = { ...DENIALS.busy, error: 'too many passwords to verify' } as const
/** It counts towards a ban too: refusals come at once, so a flood of them fills the event loop. */
const LIMITED = {
  ...DENIALS['invalid-token'],
  status: 429,
  error: 'too many wrong passwords',
  fields: { 'Retry-After': '5' },
}
const REFUSALS = { different: WRONG, busy: BUSY, limited: LIMITED } as const
const NO_USERS = { ...DENIALS.unavailable, error: 'the users file cannot be read' } as const

/** bcrypt reads 72 bytes of a password, and htpasswd takes 255 for it and for the name. */
const BASIC = /^basic +([a-z0-9+/]{1,1024}={0,2})$/i

/** `basic`: admits the users of a rule's `users_file` (RFC 7617), and follows changes of it. */
class Passwords implements AccessMethod {
  readonly name = 'basic'
  private readonly logger: Logger
  private readonly thread: BcryptThread
  /** By path; undefined for a file that cannot be read. */
  private lists = new Map<string, UserList | undefined>()
  private readonly files = new FileWatch(() => this.read([...this.lists.keys()]))

  constructor(rules: AccessRules, logger: Logger) {
    this.logger = logger
    this.thread = new BcryptThread((error) =>
      logger.error('the thread that checks passwords failed', { reason: describeError(error) }),
    )
    const follow = (): void => this.read(rules.all.flatMap(({ usersFile }) => usersFile || []))
    rules.watch(follow)
    follow()
  }

  identify(asked: FilteredRequest, rule: AccessRule): Identification | Promise<Identification> {
    const { fields } = asked.request
    const [, encoded] = BASIC.exec(fieldValue(fields, 'authorization') ?? '') ?? []
    if (encoded === undefined) return undefined
    const [, user, password = ''] =
      /^([^:]*):(.*)$/s.exec(Buffer.from(encoded, 'base64').toString()) ?? []
    if (user === undefined) return WRONG
    const users = this.lists.get(rule.usersFile)
    if (users === undefined) return NO_USERS
    return whenKnown(users.check(user, password, asked.clientAddress), (comparison) => {
      if (comparison !== 'same') return REFUSALS[comparison]
      return { caller: { subject: user }, fields: withoutField(fields, 'authorization') }
    })
  }

  challenge(): LocalReply {
    return { ...requestError(401, 'missing authorization'), fields: CHALLENGE }
  }

  private read(paths: readonly string[]): void {
    this.files.watch(paths)
    this.lists = new Map(Array.from(new Set(paths), (path) => [path, this.listOf(path)]))
  }

  private listOf(path: string): UserList | undefined {
    const { hashes, mistakes } = readUsersFile(path)
    const [reason] = mistakes
    const about = { reason, mistakes: mistakes.length }
    if (reason !== undefined) this.logger.error('users of users_file are not admitted', about)
    return hashes && new UserList(hashes, this.thread)
  }
}

export const passwords = defineFeature({
  build: ({ accessRules, logger }) => ({
    accessMethod: new Passwords(accessRules, logger.child('auth')),
  }),
})
