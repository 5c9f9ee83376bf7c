/** The settings of a stream, and their conversion to commands. All calls throw MeshError Validation. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import { BYTES_HIGHEST, limits, STORE_KEYS_HIGHEST } from '../../wire/limits.ts'
import { type RetentionLimits, retentionProblem } from '../../wire/model/stream.ts'
import { flag, integer, wholeNumber } from '../base/option-values.ts'
import { defined, isOptions, rejectUnknown } from '../base/options.ts'
import type { Body } from '../message/message.ts'
import { type Patterns, patternsOf } from '../message/topic.ts'
import type { Retention } from './stats.ts'

/** The settings for `stream.declare`. */
export interface StreamOptions<Given = Body> {
  /**
   * How long each partition keeps its messages: `'forever'`, or at least one of `ageMs`, `bytes` and `count`. With
   * `'latest'` the stream keeps the last message of each key, and that cannot be changed later.
   */
  readonly retention: Retention
  /** The patterns of the topics whose messages the stream gets. Default: none, so it gets only its own appends. */
  readonly bind?: Patterns<Given> | undefined
  /**
   * The number of partitions, up to 1,000 in all streams together. Messages are ordered within a partition, and their key
   * chooses it. Default 1.
   */
  readonly partitions?: number | undefined
  /**
   * The size up to which a segment file grows, from 16 KiB to 128 MiB. The retention removes whole segments. Default: the
   * stream's present value, or 128 MiB.
   */
  readonly segmentBytes?: number | undefined
  /**
   * With `true`, closed segments move to the cluster's bucket (`admin.setBucket`). It cannot be turned off, and excludes
   * `keys`, the retention `'latest'` and compaction. Default: the stream's present value, or `false`.
   */
  readonly offload?: boolean | undefined
  /**
   * With `true` the stream keeps the last offset of each key, for `expectedOffset` and for reads by key. The stream
   * must have one partition, and must not have stored messages while this setting was off. The retention `'latest'`
   * implies `true`. Default: the stream's present value, or `false`.
   */
  readonly keys?: boolean | undefined
  /**
   * The maximum number of keys in a stream with `keys`. All streams and stores share the cluster's limit `storeKeys`. Default:
   * the stream's present value, or 100,000.
   */
  readonly maxKeys?: number | undefined
  /**
   * The maximum number of bytes in a stream with the retention `'latest'`. All such streams share the cluster's limit `storeBytes`.
   * Default: the stream's present value, or 64 MiB.
   */
  readonly maxBytes?: number | undefined
}

type Declaration = Extract<ControlCommand, { type: 'declareStream' }>

export function declarationOf(stream: string, settings: StreamOptions): Declaration {
  rejectUnknown('declare', settings, [
    'retention',
    'bind',
    'partitions',
    'segmentBytes',
    'offload',
    'keys',
    'maxKeys',
    'maxBytes',
  ])
  const isLatest = settings?.retention === 'latest'
  const retention = isLatest ? {} : limitsOf(settings?.retention)
  const bind = patternsOf(settings.bind)
  const given = (name: 'segmentBytes' | 'maxKeys' | 'maxBytes', min: number, max: number) =>
    settings[name] === undefined ? undefined : wholeNumber(name, settings[name], min, max)
  const optional = defined({
    partitions: integer('partitions', settings.partitions, 1, limits.partitionsMax),
    segmentBytes: given('segmentBytes', limits.segmentBytesMin, limits.segmentBytesMax),
    keys: flag('keys', settings.keys, false) || undefined,
    offload: flag('offload', settings.offload, false) || undefined,
    latest: isLatest || undefined,
    maxKeys: given('maxKeys', 1, STORE_KEYS_HIGHEST),
    maxBytes: given('maxBytes', 1, BYTES_HIGHEST),
  })
  return { type: 'declareStream', stream, retention, bind, ...optional }
}

export function limitsOf(retention: Retention | undefined): RetentionLimits {
  if (retention === 'forever') return {}
  if (retention === 'latest') throw new MeshError('Validation', "only a new stream can get the retention 'latest'")
  const given = isOptions(retention) ? defined(retention) : {}
  const isEmpty = Object.keys(given).length === 0
  const problem = isEmpty
    ? "retention must be 'forever' or 'latest', or have ageMs, bytes or count"
    : retentionProblem(given)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  return given
}
