/**
 * Keeps messages on disk until the Redis replies that need them have been built. The result of a Redis command has only
 * the positions of its messages. The same log entry or the next may remove these messages from the state.
 */
import type { LogRange, PipelineResult, Result } from '../../../wire/redis/results.ts'
import { LiveMessages, type StreamSegment } from '../../machine/index.ts'

export class Pins {
  readonly #results = new Map<number, PipelineResult[]>()
  readonly #segments = new Set<readonly StreamSegment[]>()

  begin(session: number): void {
    this.#results.set(session, [])
  }

  /**
   * Keeps the messages of a Redis pipeline's result on disk until `end` is called for the session. Does nothing unless
   * `begin` was called for the session.
   */
  add(session: number, result: PipelineResult): void {
    this.#results.get(session)?.push(result)
  }

  /** Takes back the session's last `add`, for a result that will not be used. */
  dropLast(session: number): void {
    this.#results.get(session)?.pop()
  }

  end(session: number): void {
    this.#results.delete(session)
  }

  async during<T>(segments: readonly StreamSegment[], read: () => Promise<T>): Promise<T> {
    this.#segments.add(segments)
    try {
      return await read()
    } finally {
      this.#segments.delete(segments)
    }
  }

  /**
   * Returns the messages and segments that pending Redis replies still need. Log compaction and the removal of segment
   * files must keep them.
   */
  references(): LiveMessages[] {
    const live = new LiveMessages()
    const segments = new Set([...this.#segments].flat())
    for (const result of [...this.#results.values()].flat().flatMap(({ results }) => results.flat())) {
      for (const { index, position, count } of logRangesOf(result)) live.add(index, position, count)
      if ('ranges' in result)
        for (const { segment } of result.ranges) if (segment) segments.add(segment as StreamSegment)
    }
    for (const segment of segments) live.segments.push(segment)
    return live.size + segments.size > 0 ? [live] : []
  }
}

function logRangesOf(result: Result): readonly LogRange[] {
  if ('logRanges' in result) return result.logRanges
  if ('ranges' in result) return result.ranges.flatMap(({ logRange }) => logRange ?? [])
  if ('messages' in result) return result.messages.map(({ index, position }) => ({ index, position, count: 1 }))
  return 'logRange' in result && result.logRange !== undefined ? [result.logRange] : []
}
