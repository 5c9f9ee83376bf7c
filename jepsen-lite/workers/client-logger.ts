/**
 * The logger of a run's clients. A subscription does not pass a message to its handler if it cannot be decoded: the SDK
 * logs an error and requeues it. The next attempt may be intact, so only this log shows the corruption.
 */
import { type Logger, MeshError } from '../../client/index.ts'
import type { Json } from '../history.ts'

/**
 * Returns a logger that records an event `undecodable` for each message that the SDK could not decode. It drops all
 * other lines, since the history already shows lost connections.
 */
export function clientLogger(record: (f: string, value: Json) => void): Logger {
  const ignore = () => {}
  return {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error(_, { id, topic, error } = {}) {
      if (typeof id !== 'string' || !(error instanceof MeshError) || error.code !== 'Protocol') return
      record('undecodable', { message: id, topic: String(topic) })
    },
  }
}
