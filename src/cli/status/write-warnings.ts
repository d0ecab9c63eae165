import type { MissingNode } from '../../server/calls/gather.ts'

/** The response to a change; only writes of shared records have these members. */
interface Outcome {
  readonly durable?: boolean
  readonly missing_nodes?: readonly MissingNode[] | undefined
}

/** The lines for standard error when a write may be lost, or is not in force on every node. */
export function* writeWarnings({ durable, missing_nodes: missing = [] }: Outcome) {
  if (durable === false) {
    yield (
      'piko: warning: the node has not saved this change to a disk, so a stop of all nodes ' +
        'can lose it; check state_dir\n'
    )
  }
  for (const { id, error } of missing) {
    yield `piko: warning: node ${id} does not enforce this change yet: ${error}\n`
  }
}
