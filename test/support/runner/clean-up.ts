import { onTestFinished } from 'vitest'

type CleanUp = () => Promise<void>

/** The cleanup actions of the current `startShared` call. */
let shared: CleanUp[] | undefined

/** Runs the action after the test or, inside `startShared`, when the shared fixtures stop. */
export function cleanUp(action: CleanUp): void {
  if (shared === undefined) onTestFinished(action)
  else shared.push(action)
}

/** Starts nodes and agents for several tests, in `beforeAll`. The result stops them. */
export async function startShared(start: () => Promise<void>): Promise<CleanUp> {
  const actions: CleanUp[] = []
  shared = actions
  try {
    await start()
  } finally {
    shared = undefined
  }
  return async () => {
    for (const action of actions.reverse()) await action()
  }
}
