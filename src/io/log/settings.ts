import { type ConfigOf, list, section } from '../config/schema/section.ts'
import { choice } from '../config/schema/text-fields.ts'
import { LOG_LEVELS } from './logger.ts'

export const logSection = section(
  {
    level: choice(LOG_LEVELS, {
      basic: true,
      default: 'info',
      help: 'Log messages of this level and above.',
    }),
    format: choice(['auto', 'text', 'json'], {
      basic: true,
      default: 'auto',
      help: 'Log format. With auto, logs are human-readable text on a terminal and JSON otherwise.',
    }),
    subsystems: list({
      ifEmpty: 'harmless',
      help:
        'Log all messages from these subsystems, regardless of level. Use a name such as ' +
        'proxy.access, or a parent such as proxy to include its children.',
    }),
  },
  { help: 'Structured logs on stderr, one line per message.', reload: true },
)

export type LogConfig = ConfigOf<typeof logSection>
