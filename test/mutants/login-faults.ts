import type { Fault } from './fault.ts'

/** Faults in the login with OpenID Connect. */
export const LOGIN_FAULTS: readonly Fault[] = [
  {
    name: 'hand-off-serves-any-browser',
    file: 'src/server/features/login/login-flow.ts',
    search: 'hashed(nonce) !== handOff.browser',
    replace: 'false',
    why: "A link logs its victim in to the attacker's account.",
    tests: ['test/system/login.test.ts'],
  },
  {
    name: 'one-nonce-for-all-logins',
    file: 'src/server/features/login/provider.ts',
    search: '`nonce ${verifier}`',
    replace: "'nonce'",
    why: 'At a provider that ignores PKCE, a stolen code logs the thief in.',
    tests: ['test/system/login.test.ts'],
  },
  {
    name: 'cached-session-valid-anywhere',
    file: 'src/server/features/login/sessions.ts',
    search: ' && known.place === place',
    replace: '',
    why: 'A session that was used at its own endpoint then opens all others.',
    tests: ['src/server/features/login/sessions.test.ts'],
  },
  {
    name: 'used-session-never-ends',
    file: 'src/server/features/login/sessions.ts',
    search: 'issuedAtMs + this.config.lifetimeMs',
    replace: 'Infinity',
    why: 'A user whom the provider has removed stays logged in by staying active.',
    tests: ['src/server/features/login/sessions.test.ts'],
  },
  {
    name: 'unverified-email-trusted',
    file: 'src/server/features/login/user.ts',
    search: "isVerified !== true && isVerified !== 'true'",
    replace: 'isVerified === undefined',
    why: "A user who enters another's address at the provider gets that person's access.",
    tests: ['src/server/features/login/sessions.test.ts'],
  },
]
