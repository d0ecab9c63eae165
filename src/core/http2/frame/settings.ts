import { writeUint32 } from '#std/write-uint32.ts'
import {
  ErrorCode,
  PAYLOAD_BYTES_MAX,
  readUint16,
  readUint32,
  UINT31_MAX,
  FrameViolation,
} from './frame.ts'

/** SETTINGS parameter identifiers (RFC 9113 §6.5.2, RFC 8441 §3). */
export const Setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
  enableConnectProtocol: 8,
} as const

export const SETTING_BYTES = 6

/** The initial window size, unless overridden by SETTINGS (§6.9.2). */
export const DEFAULT_WINDOW_BYTES = 65_535

/** The HPACK table size in both directions. This is the protocol default and also our maximum. */
export const HPACK_TABLE_BYTES = 4_096

const FRAME_SIZE_MAX = 0xff_ff_ff

/** The peer's settings that affect this side. */
export interface PeerSettings {
  readonly tableBytes: number
  /** The lowest table size in the last SETTINGS frame, which HPACK must signal (RFC 7541 §4.2). */
  readonly lowestTableBytes: number
  readonly streamsMax: number
  readonly windowBytes: number
  /**
   * The peer's SETTINGS_MAX_HEADER_LIST_SIZE. It is advisory: the peer may reject larger headers.
   */
  readonly headBytesMax: number
  readonly allowsExtendedConnect: boolean
}

export const DEFAULT_SETTINGS: PeerSettings = {
  tableBytes: HPACK_TABLE_BYTES,
  lowestTableBytes: HPACK_TABLE_BYTES,
  streamsMax: Number.POSITIVE_INFINITY,
  windowBytes: DEFAULT_WINDOW_BYTES,
  headBytesMax: Number.POSITIVE_INFINITY,
  allowsExtendedConnect: false,
}

/** Encodes the payload of a SETTINGS frame. */
export function encodeSettings(settings: readonly (readonly [number, number])[]): Uint8Array {
  const payload = new Uint8Array(settings.length * SETTING_BYTES)
  for (const [index, [id, value]] of settings.entries()) {
    payload[index * SETTING_BYTES + 1] = id
    writeUint32(payload, index * SETTING_BYTES + 2, value)
  }
  return payload
}

/**
 * Returns `previousSettings` updated with a SETTINGS frame's payload. Unknown settings are ignored.
 */
export function applySettings(
  previousSettings: PeerSettings,
  payload: Uint8Array,
  isFromServer: boolean,
): PeerSettings | FrameViolation {
  const newSettings = { ...previousSettings, lowestTableBytes: previousSettings.tableBytes }
  for (let offset = 0; offset < payload.length; offset += SETTING_BYTES) {
    const value = readUint32(payload, offset + 2)
    switch (readUint16(payload, offset)) {
      case Setting.headerTableSize:
        newSettings.tableBytes = Math.min(value, HPACK_TABLE_BYTES)
        newSettings.lowestTableBytes = Math.min(value, newSettings.lowestTableBytes)
        break
      case Setting.enablePush:
        if (value > (isFromServer ? 0 : 1)) return invalidSetting('ENABLE_PUSH', value)
        break
      case Setting.maxConcurrentStreams:
        newSettings.streamsMax = value
        break
      case Setting.initialWindowSize:
        if (value > UINT31_MAX)
          return invalidSetting('INITIAL_WINDOW_SIZE', value, ErrorCode.flowControl)
        newSettings.windowBytes = value
        break
      case Setting.maxFrameSize:
        if (value < PAYLOAD_BYTES_MAX || value > FRAME_SIZE_MAX) {
          return invalidSetting('MAX_FRAME_SIZE', value)
        }
        break
      case Setting.maxHeaderListSize:
        newSettings.headBytesMax = value
        break
      case Setting.enableConnectProtocol:
        if (value > 1 || (value === 0 && newSettings.allowsExtendedConnect)) {
          return invalidSetting('ENABLE_CONNECT_PROTOCOL', value)
        }
        newSettings.allowsExtendedConnect = value === 1
        break
      default:
    }
  }
  return newSettings
}

function invalidSetting(
  name: string,
  value: number,
  code: number = ErrorCode.protocol,
): FrameViolation {
  return new FrameViolation(code, `SETTINGS_${name} of ${value}`)
}
