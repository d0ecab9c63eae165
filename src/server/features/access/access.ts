import { defineFeature } from '../feature.ts'
import { RULE_OPERATIONS } from './rule-operations.ts'
import { RuleRecords } from './rule-records.ts'

/** The admin API to list, explain and manage the access rules that `server/access` enforces. */
export const access = defineFeature({
  operations: RULE_OPERATIONS,
  build: (node) => {
    const ruleRecords = new RuleRecords(node)
    return { node, ruleRecords, recordHandlers: [ruleRecords.handler] }
  },
})
