import { singleQuote } from '#std/shell-quote.ts'
import { type ServedBuild, TAKEN_BACK_REMEDY } from '../served-build.ts'

/** Returns the reason and the remedy if nobody may install the build that this node serves. */
export function findRefusal(build: ServedBuild): string | undefined {
  const subject = `this server offers Piko ${build.version}, which was`
  if (build.isTakenBack) return `${subject} taken back. Its operator must ${TAKEN_BACK_REMEDY}.`
  if (!build.isWithdrawn) return undefined
  return (
    `${subject} withdrawn. Its operator must ${TAKEN_BACK_REMEDY}, or publish a signature for ` +
    'this one with "piko release publish".'
  )
}

/** Replaces install.sh. An HTTP error would not do, because `curl -f | sh` then exits with 0. */
export function renderRefusalScript(refusal: string, url: string): string {
  const message =
    `piko: ${refusal} Nothing was installed. To change an installed agent's listeners or ` +
    `allowlist, run "sudo piko install agent --connect.url ${url}" with the same arguments.`
  return `#!/bin/sh\necho ${singleQuote(message)} >&2\nexit 1\n`
}
