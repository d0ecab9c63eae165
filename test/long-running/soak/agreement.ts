/** The number of upstreams by node id, as one node knows it. */
async function countsOf(adminPort: number): Promise<{ own: number; all: Map<string, number> }> {
  const ask = async (path: string): Promise<unknown> =>
    (await fetch(`http://127.0.0.1:${adminPort}/status/${path}`)).json()
  const endpoints = (await ask('upstream/endpoints')) as Record<string, number>
  const nodes = (await ask('cluster/nodes')) as { id: string; status: string; upstreams: number }[]
  const active = nodes.filter(({ status }) => status === 'active')
  return {
    own: Object.values(endpoints).reduce((sum, count) => sum + count, 0),
    all: new Map(active.map(({ id, upstreams }) => [id, upstreams])),
  }
}

/**
 * Whether every node knows the real number of upstreams of each node, and there are `total` in all.
 * False if a node does not respond.
 */
export async function countsAgree(adminPorts: readonly number[], total: number): Promise<boolean> {
  try {
    const views = await Promise.all(adminPorts.map(countsOf))
    const real = views.map(({ own }) => own)
    return (
      real.reduce((sum, own) => sum + own, 0) === total &&
      views.every(({ all }) => real.every((own, i) => all.get(`n${i + 1}`) === own))
    )
  } catch {
    return false
  }
}

/**
 * Whether no listener of any agent has all of its tunnels on one node. False if an agent does not
 * respond. Agents of the previous release may not have the metric.
 */
export async function areSpread(agentPorts: readonly number[]): Promise<boolean> {
  try {
    const pages = await Promise.all(
      agentPorts.map(async (port) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()),
    )
    return !pages.some((page) => /^piko_agent_listeners_on_one_node [1-9]/m.test(page))
  } catch {
    return false
  }
}
