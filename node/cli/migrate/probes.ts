/**
 * Asks a server whether it would refuse a command, and changes no user's key. Redis checks the permissions for a command
 * before it parses the arguments. So a write with invalid arguments gets the refusal, or else a syntax error.
 */
import { allOf, type Connection, Refusal } from './connection.ts'
import type { Argument, Bytes } from './resp.ts'
import { MARKER_PREFIX, type Server } from './server.ts'

export type Request = readonly [command: string, ...args: Argument[]]

/** The refusals that do not end when keys are deleted, unlike `OOM`. */
const LASTING = /^(NOPERM|READONLY|MISCONF|NOREPLICAS|ERR unknown command|WRONGTYPE.*which Redis cannot use)/
/** A key that exists only during a probe, if at all. It needs the same permissions as a marker. */
const NO_KEY = `${MARKER_PREFIX}probe`

export const writeProbe = (key: Bytes): Request => ['SET', key, '', 'NX', 'XX']
/** Needs meshmq's permission `configure`. */
export const configureProbe = (key: Bytes): Request => ['XTRIM', key, 'probe', 0]
/** The length of a list or stream is also refused if an object of another kind has its name. */
export const readProbe = (key: Bytes, type: string): Request => [{ list: 'LLEN', stream: 'XLEN' }[type] ?? 'PTTL', key]

/** meshmq checks permissions first only while it queues a transaction. That also keeps the probes out of its log. */
export const discarded = (...writes: Request[]): Request[] => [['MULTI'], ...writes, ['DISCARD']]

/** Returns the first lasting refusal of the requests. */
export async function refusalOf(connection: Connection, requests: readonly Request[]): Promise<Refusal | undefined> {
  const refusal = (error: unknown) =>
    error instanceof Refusal && error.code !== 'Overloaded' ? error : Promise.reject(error)
  const replies = await allOf(requests.map((request) => connection.call(...request).catch(refusal)))
  return replies.find((reply): reply is Refusal => reply instanceof Refusal && LASTING.test(reply.reply))
}

/** Probes the marker, and each command that writes one of these types, since Redis can deny or rename any command. */
export async function commandRefusal(
  { main, isMeshmq, countsEntries }: Server,
  types: Readonly<Record<string, number>>,
  needs: Readonly<Record<'fieldTtls' | 'consumers' | 'pendingEntries' | 'replacing', boolean>>,
  isDryRun: boolean,
): Promise<{ refusal?: Refusal | undefined; unchecked?: string }> {
  if (isMeshmq) return { refusal: await refusalOf(main, discarded(writeProbe(NO_KEY))) }
  const requests = [writeProbe(NO_KEY)]
  const add = (...lines: string[]) => {
    for (const line of lines) requests.push(line.replace('KEY', NO_KEY).split(' ') as [string])
  }
  add('DEL KEY', 'PEXPIRE KEY x')
  if (needs.replacing) add('UNLINK KEY')
  if (types.hash) add('HSET KEY x x x')
  if (needs.fieldTtls) add('HPEXPIRE KEY x FIELDS 1 x')
  if (types.zset) add('ZADD KEY x x')
  if (types.stream) add('XADD KEY x x x', 'XDEL KEY x', 'XGROUP CREATE KEY x x')
  if (types.stream && countsEntries) add('XSETID KEY x')
  if (needs.consumers) add('XGROUP CREATECONSUMER KEY x x')
  if (needs.pendingEntries) add('XCLAIM KEY x x x x')
  // RPUSH and SADD have no invalid arguments. If the user may begin a transaction, the server checks them as it queues them.
  const additions = (['RPUSH', 'SADD'] as const).filter((command) => types[command === 'SADD' ? 'set' : 'list'])
  const addRequests = additions.map((command): Request => [command, NO_KEY, 'x'])
  const isQueuing = await unlessRefused(main.call('MULTI'))
  // Closing discards the transaction, and needs no permission.
  const refusal = await refusalOf(main, isQueuing ? [...requests, ...addRequests] : requests).finally(() =>
    main.close(),
  )
  if (refusal !== undefined || isQueuing || additions.length === 0) return { refusal }
  // Otherwise they need a key of another type, which a dry run must not write.
  if (isDryRun) return { unchecked: additions.join(' and ') }
  return { refusal: await refusalOf(main, [['SET', NO_KEY, '', 'PX', 60_000], ...addRequests, ['DEL', NO_KEY]]) }
}

/** Redis's settings that limit a string in a request, of which none can be lower than `STRING_BYTES_SAFE`. */
const STRING_LIMITS = ['proto-max-bulk-len', 'client-query-buffer-limit']
const STRING_BYTES_SAFE = 1024 * 1024

/** Says why the destination would refuse a string of this length, or that its user may not find out. */
export async function stringLimit(
  { main, isMeshmq }: Server,
  bytes: number,
): Promise<{ problem?: string; warning?: string }> {
  if (isMeshmq || bytes <= STRING_BYTES_SAFE) return {}
  for (const name of STRING_LIMITS) {
    const [, limit] = (await unlessRefused(main.call<Bytes[]>('CONFIG', 'GET', name))) ?? []
    if (limit === undefined)
      return {
        warning: `the destination does not answer CONFIG GET: make sure that its ${STRING_LIMITS.join(' and ')} allow a value of ${bytes} bytes`,
      }
    if (bytes > Number(limit))
      return { problem: `a value has ${bytes} bytes, but the destination's ${name} is ${limit}: raise it` }
  }
  return {}
}

function unlessRefused<Reply>(call: Promise<Reply>): Promise<Reply | undefined> {
  return call.catch((error) => (error instanceof Refusal ? undefined : Promise.reject(error)))
}
