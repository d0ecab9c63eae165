import { flag } from '#io/config/schema/number-fields.ts'
import type { Section } from '#io/config/schema/section.ts'
import type { EffectDocument } from '#server/features/access/effect-document.ts'
import type { RuleWrittenDocument } from '#server/features/access/rule-operations.ts'
import type { ApiInvocation } from '../api/api-command.ts'
import { confirm, confirmOnTerminal } from '../api/confirm.ts'
import { AdminError } from '../api/admin-client.ts'
import { renderRuleEffect } from './rule-effect.ts'

export const WRITE_FLAGS = {
  dryRun: flag({ help: 'Show the effect without changing anything.' }),
  yes: flag({ help: 'Widen access without asking.' }),
}

/** Sets, updates or deletes a rule, and reports the effect. */
export async function writeRule(
  { api, output, context, flags, id: name }: ApiInvocation<Section<typeof WRITE_FLAGS>>,
  method: 'PUT' | 'PATCH' | 'DELETE',
  body?: Record<string, unknown>,
): Promise<void> {
  const send = async (isDryRun: boolean): Promise<RuleWrittenDocument> =>
    api.call<RuleWrittenDocument>(`${method} /access/rules/{name}`, {
      body,
      query: isDryRun ? { dry_run: 'true' } : {},
    })
  const report = (effect: EffectDocument): void => context.warn(renderRuleEffect(name, effect))
  if (flags.dryRun) {
    const { effect } = await send(true)
    output.details(
      { name, dry_run: true, effect },
      { rule: name, would_be: effect.action, admits: effect.admits },
    )
    context.warn('piko: dry run: nothing was changed\n')
    return report(effect)
  }
  const preview = flags.yes ? undefined : (await send(true)).effect
  const mustConfirm =
    preview?.widens === true &&
    (method === 'DELETE' || preview.truncated || preview.overrides.some(({ stricter }) => stricter))
  if (mustConfirm) {
    report(preview)
    if (method === 'DELETE') await confirmOnTerminal('Delete the rule?')
    else if ((await confirm('Override the stricter rule?')) !== true)
      throw new AdminError('nothing was changed; pass --yes to override the stricter rule')
  }
  const { effect, ...result } = await send(false)
  const admits = effect.admits === undefined ? '' : `: it admits ${effect.admits}`
  output.written(`rule ${JSON.stringify(name)} ${effect.action}${admits}`, { ...result, effect })
  if (!mustConfirm) report(effect)
}
