/** Decodes requests and encodes responses, with their headers. */
import { ByteReader, ByteWriter } from './bytes.ts'
import { apis } from './specification.ts'
import { type Layout, StructureReader, StructureWriter } from './structures.ts'
import type { Api, ApiName, Request, Response } from './types.ts'

const namesByKey = new Map<number, ApiName>(Object.entries(apis).map(([name, { key }]) => [key, name as ApiName]))

/**
 * The most array elements in a request. It is ten times the most partitions that a cluster may have, and equal to the
 * most Kafka groups.
 */
const ELEMENTS_MAX = 10_000
/**
 * The most elements in all arrays of a request that has a list in each topic or group, such as DescribeConfigs. It is
 * higher than for other requests, since these nested elements are cheap.
 */
const NESTED_ELEMENTS_MAX = 100_000
const NESTED: readonly ApiName[] = [
  'CreateTopics',
  'DescribeConfigs',
  'AlterConfigs',
  'IncrementalAlterConfigs',
  'OffsetFetch',
]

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
  const limits = { inOne: ELEMENTS_MAX, inAll: NESTED.includes(name) ? NESTED_ELEMENTS_MAX : ELEMENTS_MAX }
  const reader = new StructureReader(from, layoutOf(name, version), limits)
  reader.skipTags()
  return { key, version, correlationId, name, clientId, body: reader.read(apis[name].request) as Request<ApiName> }
}

/**
 * Encodes a response as the buffers of one size-prefixed frame. Record batches are separate buffers, and not copied.
 */
export function encodeResponse<Name extends ApiName>(
  name: Name,
  { version, correlationId }: Omit<RequestHeader, 'key'>,
  body: Response<Name>,
): Buffer[] {
  const layout = layoutOf(name, version)
  const out = new ByteWriter()
  const records: { readonly at: number; readonly bytes: Buffer }[] = []
  out.reserve(4)
  out.int(4, correlationId)
  // The ApiVersions response never has a flexible header: its client does not know the supported versions yet.
  if (layout.isFlexible && name !== 'ApiVersions') out.uvarint(0)
  const onRecords = (bytes: Buffer) => void (bytes.length > 0 && records.push({ at: out.at, bytes }))
  new StructureWriter(out, layout, onRecords).write(apis[name].response, body)
  const { written } = out
  written.writeInt32BE(records.reduce((sum, { bytes }) => sum + bytes.length, written.length - 4))
  const parts = records.flatMap(({ at, bytes }, i) => [written.subarray(records[i - 1]?.at ?? 0, at), bytes])
  return [...parts, written.subarray(records.at(-1)?.at ?? 0)]
}
