import type {
  EffectDocument,
  RelatedRuleDocument,
} from '#server/features/access/effect-document.ts'

/**
 * Renders the effect of writing the access rule `name`, for standard error. The wording fits both a
 * write and a dry run. Warnings come last, so that they stay on the screen. Empty for a new rule
 * that overlaps no other.
 */
export function renderRuleEffect(name: string, effect: EffectDocument): string {
  return [
    ...Array.from(listNotices(name, effect), (notice) => `piko: ${notice}\n`),
    ...Array.from(
      listWarnings(name, effect),
      ({ facts, advice }) => `\npiko: WARNING: ${[...facts, ...advice].join('\n  ')}\n`,
    ),
  ].join('')
}

/** Describes the parts of an effect that do not widen access. Shared with the dashboard. */
export function* listNotices(name: string, effect: EffectDocument): Generator<string> {
  const rule = `rule "${name}"`
  if (effect.action === 'unchanged') yield `${rule} is unchanged`
  if (effect.action === 'updated') {
    for (const { field, before = '(not set)', after = '(not set)' } of effect.changes)
      yield `${rule} changes ${field}: ${before} -> ${after}`
  }
  for (const other of effect.overrides) {
    if (!other.stricter) yield `${rule} overrides ${describe(other)}`
  }
  for (const other of effect.overridden_by) {
    yield `${other.looser ? 'warning: ' : ''}${rule} is partly overridden by ${describe(other)}`
  }
  for (const other of effect.falls_back_to) {
    if (!other.looser) yield `requests of ${rule} fall back to ${describe(other)}`
  }
  const hasOverrideWarning = effect.overrides.some(({ stricter }) => stricter)
  for (const { code, text, remedy } of effect.problems)
    if (code !== 'rule-unreachable' || !hasOverrideWarning) yield `warning: ${text}; ${remedy}`
  if (effect.truncated) yield 'more rules are affected than shown; see "piko rule list"'
}

/** Describes how a write widens access. The dashboard shows `facts`; `advice` is for the CLI. */
export function* listWarnings(
  name: string,
  effect: EffectDocument,
): Generator<{ facts: string[]; advice: string[] }> {
  const rule = `rule "${name}"`
  const { admits = '', replaces } = effect
  if (effect.widens && replaces?.stricter === true) {
    yield {
      facts: [
        `${rule} becomes more permissive.`,
        `Before: ${replaces.admits}`,
        `After:  ${admits}`,
      ],
      advice: ['"piko rule set" replaces all settings; "piko rule update" keeps the others.'],
    }
  }
  const looser = effect.falls_back_to.filter((other) => other.looser)
  if (looser.length > 0) {
    yield {
      facts: [
        `requests that ${rule} protected fall back to more permissive access:`,
        ...looser.map((other) => `- ${describe(other)}`),
      ],
      advice: ['To keep them protected, set a rule that matches them.'],
    }
  }
  const stricter = effect.overrides.filter((other) => other.stricter)
  if (stricter.length > 0) {
    const lastName = stricter.map((other) => other.name ?? '').reduce((a, b) => (a > b ? a : b))
    const noun = stricter.length === 1 ? 'a stricter rule' : 'stricter rules'
    yield {
      facts: [
        `${rule} admits ${admits}, and overrides ${noun}:`,
        ...stricter.map((other) => `- ${describe(other)}`),
        'Rules are evaluated in name order, and the first match decides.',
      ],
      // The built-in rule for shares has no name, and always comes last.
      advice:
        lastName === ''
          ? ['If this is not intended, narrow --endpoint or --path.']
          : [
              'If this is not intended, narrow --endpoint or --path, or replace the name',
              `"${name}" with one that sorts after "${lastName}".`,
            ],
    }
  }
}

function describe({ label, admits }: RelatedRuleDocument): string {
  return `${label}, which admits ${admits}`
}
