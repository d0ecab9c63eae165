import { ANONYMOUS_PREFIX } from '#io/auth/tokens/account.ts'
import { isShareName, PASSWORD_SUFFIX } from './share-name.ts'

const ACCOUNT_PREFIX = /^(?:public|private)-[a-z\d]+(?:-[a-z\d]+)*--/

/** Returns the flags that give a share this URL, or undefined if no share has such a URL. */
export function findShareFlags(url: string): string | undefined {
  const [label = ''] = URL.canParse(url) ? new URL(url).hostname.split('.') : []
  const prefix = ACCOUNT_PREFIX.exec(label)?.[0] ?? ANONYMOUS_PREFIX
  const hasPassword = label.endsWith(PASSWORD_SUFFIX) && label !== `${prefix}pw`
  const name = label.slice(prefix.length, hasPassword ? -PASSWORD_SUFFIX.length : undefined)
  if (!label.startsWith(prefix) || !isShareName(name)) return undefined
  if (hasPassword) return `--name ${name} --password`
  return prefix.startsWith('private-') ? `--name ${name} --private` : `--name ${name}`
}

/** Explains `--url` to someone who used it for the public URL, as in ngrok. */
export function formatUrlHint(shareFlags: string | undefined): string {
  return (
    '--url is the address of the Piko node, not the URL of your share.\n' +
    (shareFlags === undefined
      ? "To choose your share's URL, use --name."
      : `To get this URL, replace --url with:\n  ${shareFlags}`)
  )
}
