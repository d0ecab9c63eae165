import type { Fault } from './fault.ts'

/** Faults in the enrollment of agents. */
export const ENROLLMENT_FAULTS: readonly Fault[] = [
  {
    name: 'join-key-spent-twice',
    file: 'src/server/features/agents/enrollment/admission.ts',
    search: '>= joinKey.uses',
    replace: '> joinKey.uses',
    why: 'A join key for one agent enrolls two.',
    tests: ['test/system/enrollment.test.ts'],
  },
  {
    name: 'join-key-never-expires',
    file: 'src/server/features/agents/enrollment/admission.ts',
    search: 'joinKey.endsAtMs <= nowMs',
    replace: 'false',
    why: 'A join key in an old image or log still enrolls agents.',
    tests: ['test/system/enrollment.test.ts'],
  },
  {
    name: 'old-challenge-accepted',
    file: 'src/server/features/agents/enrollment/token-exchange.ts',
    search: 'return isFresh && ',
    replace: 'return ',
    why: "One recorded request gets an agent's tokens for ever.",
    tests: ['src/server/features/agents/enrollment/signing-keys.test.ts'],
  },
  {
    name: 'known-agent-needs-no-proof',
    file: 'src/server/features/agents/enrollment/token-exchange.ts',
    search: '!isSigned(request)',
    replace: 'known === undefined && !isSigned(request)',
    why: "Whoever knows an agent's public key gets its tokens.",
    tests: ['test/system/enrollment.test.ts'],
  },
  {
    name: 'token-passes-to-next-agent',
    file: 'src/server/features/agents/enrollment/agent-token.ts',
    search: 'agent?.publicKey !== piko.public_key',
    replace: 'agent === undefined',
    why: 'The token of a stolen device works again once its replacement has the same name.',
    tests: ['src/server/features/agents/enrollment/signing-keys.test.ts'],
  },
]
