import { defineFeature } from '../feature.ts'
import { RuleCheck } from './rule-check.ts'
import { RuleGuard } from './rule-guard.ts'
import { RuleRates } from './rule-rates.ts'

/** Applies the rules of `proxy.access` at the node that a client reaches. */
export const access = defineFeature({
  build: ({ accessRules, policies, authentication, router, processCount }) => {
    const { methods } = accessRules
    const check = new RuleCheck({ methods, revoked: authentication.revoked })
    const rates = new RuleRates({ processCount, isServed: (routeKey) => router.isServed(routeKey) })
    accessRules.watch(() => policies.changed())
    return {
      guardFor: (routeKey) => {
        if (!accessRules.isActive) return undefined
        const rules = accessRules.of(routeKey)
        return rules.length === 0 ? undefined : new RuleGuard(rules, { methods, check, rates })
      },
    }
  },
})
