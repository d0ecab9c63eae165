/**
 * A metric with labels, like a Prometheus metric vector. It has one child metric (`Member`) per
 * combination of label values, created on first use.
 */
export class Family<Member> {
  readonly labelNames: readonly string[]
  private readonly createChild: () => Member
  private readonly members = new Map<string, { labels: readonly string[]; member: Member }>()

  constructor(labelNames: readonly string[], createChild: () => Member) {
    this.labelNames = labelNames
    this.createChild = createChild
  }

  /** Returns the child metric with these label values, given in the order of `labelNames`. */
  withLabels(...labels: readonly string[]): Member {
    const key = toLabelKey(labels)
    let entry = this.members.get(key)
    if (entry === undefined) {
      entry = { labels, member: this.createChild() }
      this.members.set(key, entry)
    }
    return entry.member
  }

  /** Removes the child metric with these label values, so that it is no longer exported. */
  remove(...labels: readonly string[]): void {
    this.members.delete(toLabelKey(labels))
  }

  *entries(): Generator<{ labels: Readonly<Record<string, string>>; member: Member }> {
    for (const { labels, member } of this.members.values()) {
      yield {
        labels: Object.fromEntries(this.labelNames.map((name, i) => [name, labels[i] as string])),
        member,
      }
    }
  }
}

function toLabelKey(labels: readonly string[]): string {
  return labels.length === 1 ? (labels[0] as string) : labels.join('\n')
}
