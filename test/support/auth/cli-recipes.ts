import { parse } from 'yaml'
import { guideBlocks } from '../pages/guide-blocks.ts'

const PAGE = 'docs/manage/cli-login-providers.md'

/** Returns the manual's node settings for a provider that runs at `origin`, with accounts on. */
export function readNodeRecipe(heading: string, origin: string): string {
  const [settings] = guideBlocks(PAGE, heading, 'yaml')
  return `${settings.replace(/https:\/\/[\w.]+/, origin)}sharing: { enabled: true }\n`
}

/** Returns the manual's client definition for a provider. */
export function readClientRecipe(heading: string): object {
  return parse(guideBlocks(PAGE, heading, 'json')[0])
}
