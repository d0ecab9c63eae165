import type { ReleaseSettings } from './release-settings.ts'

/** Rewrites the relative links of a Markdown file in `directory` as links to the release's tag. */
export function linkToSource(markdown: string, release: ReleaseSettings, directory = '.'): string {
  const { sourceUrl, version } = release
  if (sourceUrl === undefined) return markdown
  const base = `${sourceUrl}/blob/v${version}/${directory}/`
  return markdown.replaceAll(/(?<=\]\()[^#)\s][^)\s]*/g, (target) => new URL(target, base).href)
}

/** Rewrites the runbook paths of alert rules as links to the release's tag. */
export function linkRunbooks(rules: string, { sourceUrl, version }: ReleaseSettings): string {
  if (sourceUrl === undefined) return rules
  return rules.replaceAll('runbook_url: ', `runbook_url: ${sourceUrl}/blob/v${version}/`)
}
