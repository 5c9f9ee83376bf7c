/** Decodes requests and encodes responses, with their headers. */
import { clusterLimits } from '../../../../wire/model/cluster-limits.ts'
import { systemClock } from '../../../base/clock.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { apis } from './specification.ts'
import { type ElementLimits, type Layout, StructureReader, StructureWriter } from './structures.ts'
import type { Api, ApiName, Request, Response } from './types.ts'

const namesByKey = new Map<number, ApiName>(Object.entries(apis).map(([name, { key }]) => [key, name as ApiName]))

/** The limits on the array elements of most requests: enough for 10,000 topics with one partition each. */
const USUAL: ElementLimits = { inOne: 10_000, inAll: 20_000 }
/** The higher limits on array elements for requests that list configs for each topic, since configs are cheap. */
const WITH_CONFIGS: ElementLimits = { inOne: 10_000, inAll: 100_000 }
/**
 * The limits on array elements for the requests of consumers, which may name every topic and partition of the largest
 * possible cluster. These requests are served in time slices.
 */
const ALL_PARTITIONS: ElementLimits = {
  inOne: clusterLimits.partitions.highest,
  inAll: 2 * clusterLimits.partitions.highest,
}
const elementLimits: Partial<Record<ApiName, ElementLimits>> = {
  CreateTopics: WITH_CONFIGS,
  DescribeConfigs: WITH_CONFIGS,
  AlterConfigs: WITH_CONFIGS,
  IncrementalAlterConfigs: WITH_CONFIGS,
  Metadata: ALL_PARTITIONS,
  Fetch: ALL_PARTITIONS,
  DescribeLogDirs: ALL_PARTITIONS,
  ElectLeaders: ALL_PARTITIONS,
  ListPartitionReassignments: ALL_PARTITIONS,
  ListOffsets: ALL_PARTITIONS,
  ConsumerGroupHeartbeat: ALL_PARTITIONS,
  OffsetFetch: ALL_PARTITIONS,
  OffsetCommit: ALL_PARTITIONS,
  TxnOffsetCommit: ALL_PARTITIONS,
}

export interface RequestHeader {
  readonly key: number
  readonly version: number
  readonly correlationId: number
}

export interface DecodedRequest extends RequestHeader {
  readonly name: ApiName
  readonly clientId: string
  readonly body: Request<ApiName>
}

export function layoutOf(name: ApiName, version: number): Layout {
  const { flexibleFrom = Number.POSITIVE_INFINITY }: Api = apis[name]
  return { version, isFlexible: version >= flexibleFrom }
}

/** Decodes a request frame. Returns only the header if the API or its version is not offered. Throws DecodeError. */
export function decodeRequest(frame: Buffer): DecodedRequest | RequestHeader {
  const from = new ByteReader(frame)
  const [key, version, correlationId] = [from.int(2), from.int(2), from.int(4)]
  const name = namesByKey.get(key)
  if (name === undefined || version < apis[name].from || version > apis[name].to) return { key, version, correlationId }
  const clientId = from.take(Math.max(0, from.int(2))).toString()
  const reader = new StructureReader(from, layoutOf(name, version), elementLimits[name] ?? USUAL)
  reader.skipTags()
  return { key, version, correlationId, name, clientId, body: reader.read(apis[name].request) as Request<ApiName> }
}

/** Returns the buffers of one size-prefixed frame. Record batches are separate buffers, and not copied. */
export async function encodeResponse<Name extends ApiName>(
  name: Name,
  { version, correlationId }: Omit<RequestHeader, 'key'>,
  body: Response<Name>,
): Promise<Buffer[]> {
  const layout = layoutOf(name, version)
  const out = new ByteWriter()
  const records: { readonly at: number; readonly bytes: Buffer }[] = []
  out.reserve(4)
  out.int(4, correlationId)
  // The ApiVersions response always has the old header without tagged fields, since the client does not know yet which
  // versions the node supports.
  if (layout.isFlexible && name !== 'ApiVersions') out.uvarint(0)
  const onRecords = (bytes: Buffer) => void (bytes.length > 0 && records.push({ at: out.at, bytes }))
  await runInTimeSlices(
    systemClock,
    new StructureWriter(out, layout, onRecords).writeInSteps(apis[name].response, body),
  )
  const { written } = out
  written.writeInt32BE(records.reduce((sum, { bytes }) => sum + bytes.length, written.length - 4))
  const parts = records.flatMap(({ at, bytes }, i) => [written.subarray(records[i - 1]?.at ?? 0, at), bytes])
  return [...parts, written.subarray(records.at(-1)?.at ?? 0)]
}
