import { RuleProblems } from '../../ingress/access/rules/rule-problems.ts'
import type { ProblemSource } from '../../base/problems/problem-list.ts'
import { defineFeature } from '../feature.ts'
import { OVERVIEW_OPERATIONS, type OverviewContext } from './overview-operations.ts'
import { RuleMatches } from './rule-matches.ts'
import { RULE_OPERATIONS, type RuleContext } from './rule-operations.ts'
import { RuleRecords } from './rule-records.ts'

/**
 * The admin API to list, explain and manage the access rules that `server/ingress/access` enforces.
 */
export const access = defineFeature<OverviewContext>({
  operations: [...RULE_OPERATIONS, ...OVERVIEW_OPERATIONS],
  build: (node, primary) => {
    const ruleRecords = new RuleRecords(node)
    const getConfig = () => primary?.configuration.effective ?? node.config
    const context = { node, ruleRecords, getConfig }
    primary?.problems.watch(createProblemSource(context))
    return { ...context, ruleMatches: new RuleMatches(node), recordHandlers: [ruleRecords.handler] }
  },
})

/** Reports the problems of the rules. They are analyzed again only after a write or a reload. */
function createProblemSource({ node, ruleRecords, getConfig }: RuleContext): ProblemSource {
  const analyze = () => {
    const [rules, config] = [node.accessRules.all, getConfig()]
    const finder = new RuleProblems(rules, config, (rule) => ruleRecords.getId(rule))
    const problems = [...finder.findUnreachableRules(), ...finder.findStrippedPaths()]
    return { rules, config, finder, problems }
  }
  let last = analyze()
  return () => {
    if (last.rules !== node.accessRules.all || last.config !== getConfig()) last = analyze()
    return [...last.problems, ...last.finder.findBypassedPorts(node.proxy.tcpPorts.list())]
  }
}
