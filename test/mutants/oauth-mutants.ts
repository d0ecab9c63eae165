import type { Mutant } from './mutant.ts'

const IN_RESOURCE = {
  file: 'src/server/features/oauth/protected-resource.ts',
  tests: ['test/system/access/oauth.test.ts'],
}

/** Mutants in the choice of the URLs that an access token opens. */
export const OAUTH_MUTANTS: readonly Mutant[] = [
  {
    name: 'stream-token-opens-other-rule',
    search: 'return findRule(target) === this.rule',
    replace: 'return true',
    why: 'A token for a stream opens the messages that another rule guards.',
    ...IN_RESOURCE,
  },
  {
    name: 'any-token-posts-messages',
    search: 'withoutQuery(audience) === stream && ',
    replace: '',
    why: 'A token for any server of the provider posts to every SSE server.',
    ...IN_RESOURCE,
  },
  {
    name: 'stream-token-opens-any-request',
    search: '!this.isMcpMessage() || !MESSAGE_PATH',
    replace: '!MESSAGE_PATH',
    why: 'A token for /sse reads an unrelated API at /messages.',
    ...IN_RESOURCE,
  },
  {
    name: 'stream-token-leaves-its-query',
    search: ' && this.matchesStreamQuery(audience)',
    replace: '',
    why: "A token for one team's stream posts messages in the name of another team.",
    ...IN_RESOURCE,
  },
  {
    name: 'audience-loses-its-query',
    search: "path.replace(/\\/$/, '') + query",
    replace: "path.replace(/\\/$/, '')",
    why: 'A token for one tenant of a server opens all its tenants.',
    ...IN_RESOURCE,
  },
  {
    name: 'message-names-own-metadata',
    search: 'const metadata = this.isMcpMessage()',
    replace: 'const metadata = false',
    why: 'A client of an SSE server cannot renew its token.',
    ...IN_RESOURCE,
  },
]
