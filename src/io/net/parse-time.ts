const DATE = String.raw`(\d{4}-\d\d-\d\d)`
const TIME_OF_DAY = String.raw`([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d|60)(\.\d+)?)?`
const ZONE = String.raw`(?:Z|([+-])([01]\d|2[0-3]):?([0-5]\d))`
const TIME = new RegExp(`^${DATE}(?:[T ]${TIME_OF_DAY}${ZONE})?$`, 'i')

/** Describes the format that `parseTime` accepts, for use in error messages. */
export const TIME_FORMAT_HINT = 'a time with its zone (RFC 3339), as in 2027-01-31T12:00:00Z'

/**
 * Parses an RFC 3339 §5.6 timestamp into Unix time in ms. A bare date means midnight UTC. The
 * seconds and the colon in the UTC offset are optional. Returns undefined for input that
 * `Date.parse` would have to guess at, such as `01.12.2028`, a time without an offset, or February
 * 30.
 */
export function parseTime(text: string): number | undefined {
  const [, date, ...parts] = TIME.exec(text) ?? []
  const midnightMs = Date.parse(`${date}T00:00:00Z`)
  if (Number.isNaN(midnightMs) || !new Date(midnightMs).toISOString().startsWith(`${date}T`))
    return undefined
  const [hours = 0, minutes = 0, seconds = 0, fraction = 0, sign, zoneHours = 0, zoneMinutes = 0] =
    parts
  const offsetMinutes = (sign === '-' ? -1 : 1) * (60 * Number(zoneHours) + Number(zoneMinutes))
  const wholeSeconds = 60 * (60 * Number(hours) + Number(minutes) - offsetMinutes) + Number(seconds)
  return midnightMs + 1_000 * wholeSeconds + Math.round(1_000 * Number(fraction))
}
