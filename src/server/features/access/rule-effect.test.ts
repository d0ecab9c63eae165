import { expect, test } from 'vitest'
import { AccessRules } from '../../ingress/access/rules/access-rules.ts'
import { buildFallbackRule, isStricter } from '../../ingress/access/rules/rule-strictness.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { computeRuleEffect } from './rule-effect.ts'

const FALLBACK = buildFallbackRule(true)
const extend = (ids) => ['', ...ids.flatMap((id) => [`${id}a`, `${id}b`, `${id}x`])]
const IDS = extend(extend(extend(extend([''])))).slice(1)
const KEYS = ['', 't', 'u'].flatMap((tenant) => IDS.map((id) => toRouteKey(tenant, id)))

/** Returns the deciding rule for each possible request. */
function decide(...rules) {
  const active = new AccessRules(rules.flat().filter(Boolean))
  return KEYS.map((key) => active.get(key)).flatMap((matches) =>
    ['/', '/p/', '/p/q/'].map(
      (url) => matches.find(({ path }) => url.startsWith(path)) ?? FALLBACK,
    ),
  )
}

test('the effect of a random write equals that found by trying every request', () => {
  let seed = 1
  const pick = (...items) => items[(seed = (seed * 48_271) % 2_147_483_647) % items.length]
  const rule = () => ({
    ...FALLBACK,
    endpoint: pick('*', 'a*', '*a', '*b', 'a*a', '*b*', 'A', 'ab'),
    tenant: pick('', '', '', '', 't', '*'),
    path: pick('', '/', '/p', '/p/', '/p/q'),
    allow: pick([], ['public'], ['token']),
  })
  for (let round = 0; round < 200; round++) {
    const [earlier, later] = [
      [rule(), rule()],
      [rule(), rule(), rule()],
    ]
    const [oldRule, newRule] = pick([rule(), rule()], [rule()], [undefined, rule()])
    const [before, after] = [decide(earlier, oldRule, later), decide(earlier, newRule, later)]
    const [without, alone] = [decide(earlier, later), decide(newRule)]
    expect(computeRuleEffect({ earlier, later, oldRule, newRule }, FALLBACK)).toEqual({
      overrides: new Set(without.filter((other, i) => after[i] === newRule && other !== FALLBACK)),
      overriddenBy: new Set(after.filter((other, i) => alone[i] === newRule && other !== newRule)),
      fallsBackTo: new Set(after.filter((other, i) => before[i] === oldRule && other !== newRule)),
      widens: before.some((other, i) => other !== after[i] && isStricter(other, after[i])),
    })
  }
})
