import type { Mutant } from './mutant.ts'

const tests = ['test/system/access/share-links.test.ts']

/** Mutants in links and their sessions. */
export const LINK_MUTANTS: readonly Mutant[] = [
  {
    name: 'link-is-bearer-token',
    file: 'src/io/auth/gates/port-gate.ts',
    search: 'outcome.grant?.link === undefined',
    replace: 'true',
    why: 'Whoever has a link reads the admin port and opens TCP connections.',
    tests,
  },
  {
    name: 'any-token-is-link',
    file: 'src/io/auth/gates/proxy-gate.ts',
    search: 'grant.link !== normalizeHost(host)',
    replace: 'false',
    why: 'Ordinary tokens work in URLs, and links at any host.',
    tests,
  },
  {
    name: 'link-outlives-key',
    file: 'src/io/auth/tokens/revoked-tokens.ts',
    search: 'grant.keyLease?.isWithdrawn === true',
    replace: 'false',
    why: 'The WebSockets of forged links stay open after the leaked key was removed.',
    tests,
  },
  {
    name: 'link-serves-siblings',
    file: 'src/server/ingress/access/share-links.ts',
    search: '!mayUseAmbientCredentials(method, headers, getOrigin(check), { allowsFrames })',
    replace: 'false',
    why: "The page of one preview uses the visitor's session at another.",
    tests: ['test/system/access/access-table.test.ts'],
  },
  {
    name: 'password-serves-siblings',
    file: 'src/agent/service/password-guard.ts',
    search: 'if (isFromOtherOrigin(head))',
    replace: 'if (false)',
    why: 'The page of one share uses the password that the visitor entered at another.',
    tests: ['src/agent/service/password-guard.test.ts'],
  },
  {
    name: 'link-reaches-service',
    file: 'src/server/ingress/edge/link-tokens.ts',
    search: 'return { target, headers, linkTokens',
    replace: 'return { ...head, linkTokens',
    why: 'Services and logs get the token of a link.',
    tests,
  },
]
