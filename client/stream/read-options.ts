/** The options of `stream.read`. */

import { MeshError } from '../../wire/errors.ts'
import { checkText } from '../../wire/model/name-checks.ts'
import { flag, time, wholeNumber } from '../base/option-values.ts'
import { isOptions, rejectUnknown } from '../base/options.ts'
import type { StandardSchema } from '../message/schema.ts'
import { type Patterns, patternsOf } from '../message/topic.ts'
import { type Position, parsePosition } from './position.ts'

/**
 * Where a reader begins: at the oldest message, at the last one of each partition, at the next new one, after a saved
 * `position`, at an offset (a list with one for each partition, if there are several), or at the first message that was
 * stored at a time or later.
 */
export type ReadFrom =
  | 'first'
  | 'last'
  | 'new'
  | { readonly after: string }
  | { readonly offset: number | readonly number[] }
  | { readonly time: Date | number }

/**
 * A range of messages that were removed before the reader reached them. In a compacted topic or a store, only some
 * tombstones of the range may be missing. The reader then still gets the remaining values of the range.
 */
export interface StreamGap {
  /** The partition of the messages. */
  readonly partition: number
  /** The offset of the first missed message. */
  readonly offset: number
  /** The number of missed messages. */
  readonly count: number
}

/** Options of `stream.read`. */
export interface ReadOptions {
  /** Where the reader begins. Default `'first'`. */
  readonly from?: ReadFrom | undefined
  /** Only the messages with this key. Needs a stream with `keys`. Default: all messages. */
  readonly key?: string | undefined
  /** Only the messages whose topics match one of these patterns. Default, and with `[]`: all messages. */
  readonly match?: Patterns | undefined
  /** With `false`, the reader ends after the messages confirmed before it began. Default `true`: it waits for more. */
  readonly follow?: boolean | undefined
  /**
   * Called when the next messages have been removed. The reader then continues with the oldest that are left. Without
   * this callback, the reader fails with `OffsetGone`.
   */
  readonly onGap?: ((gap: StreamGap) => unknown) | undefined
  /** Ends the reader. A reader with `follow` ends without an error, and any other reader fails with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

export type Start =
  | { readonly kind: 'first' | 'last' | 'new' }
  | { readonly kind: 'after'; readonly position: Position }
  | { readonly kind: 'offset'; readonly offsets: readonly number[] }
  | { readonly kind: 'time'; readonly timeMs: number }

export interface ReadSettings extends Pick<ReadOptions, 'key' | 'onGap' | 'signal'> {
  /** Selects the keys with this prefix. Only for stores. */
  readonly prefix?: string
  /** Called once, when the program has taken the present values. Only for stores. */
  readonly onCurrent?: (() => unknown) | undefined
  readonly match?: readonly string[]
  readonly schema?: StandardSchema | undefined
  readonly start: Start
  readonly follow: boolean
}

export function readSettingsOf(options: ReadOptions = {}): ReadSettings {
  rejectUnknown('read', options, ['from', 'key', 'match', 'follow', 'onGap', 'signal'])
  const { from = 'first', follow, onGap, signal } = options
  if (onGap !== undefined && typeof onGap !== 'function') throw new MeshError('Validation', 'onGap must be a function')
  const key = options.key === undefined ? undefined : checkText('key', options.key)
  const match = patternsOf(options.match)
  if (from === 'last' && (key !== undefined || match.length > 0))
    throw new MeshError(
      'Validation',
      "from: 'last' is the last message of each partition, and takes neither key nor match",
    )
  return { start: startOf(from), key, match, follow: flag('follow', follow, true), onGap, signal }
}

export function startOf(from: ReadFrom): Start {
  if (from === 'first' || from === 'last' || from === 'new') return { kind: from }
  if (isOptions(from) && Object.keys(from).length === 1) {
    if ('after' in from) return { kind: 'after', position: parsePosition(from.after) }
    if ('time' in from) return { kind: 'time', timeMs: time('time', from.time) }
    if ('offset' in from) {
      const offsets = [from.offset].flat().map((offset) => wholeNumber('offset', offset, 0, Number.MAX_SAFE_INTEGER))
      return { kind: 'offset', offsets }
    }
  }
  throw new MeshError('Validation', "from must be 'first', 'last', 'new', { after }, { offset } or { time }")
}
