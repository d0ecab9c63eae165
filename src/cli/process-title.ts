import { leavesOf } from '../config/schema/section.ts'
import type { Section } from '../config/schema/section.ts'
import { MASK, maskUrls } from '../std/mask-url.ts'

/**
 * The command line with masked secrets (the values of secret flags, and secret parts of URLs),
 * because every user of the host can read it. Undefined when it contains no secret.
 */
export function maskedCommandLine(
  words: readonly string[],
  argv: readonly string[],
  sections: readonly Section[],
): string | undefined {
  const secrets = new Set(
    sections.flatMap((section) =>
      [...leavesOf(section)].flatMap(({ flag, setting }) => {
        const field = setting.node === 'list' ? setting.of : setting
        return flag !== undefined && field.node === 'field' && field.secret === true
          ? [`--${flag}`]
          : []
      }),
    ),
  )
  const masked = argv.map((argument, index) => {
    const [name = ''] = argument.split('=', 1)
    if (argument.includes('=') && secrets.has(name)) return `${name}=${MASK}`
    return secrets.has(argv[index - 1] ?? '') ? MASK : maskUrls(argument)
  })
  if (masked.every((argument, index) => argument === argv[index])) return undefined
  return ['piko', ...words, ...masked].join(' ')
}
