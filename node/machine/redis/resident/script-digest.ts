/**
 * A running hash of the writes, the reply and the work of each script in the log. Members compare it to detect that a
 * script has run differently on one of them (core/divergence-guard.ts). The hash function is part of the machine version.
 */
import { Aggregate, ErrorReply, type Reply } from '../../../redis-keyspace/base/replies.ts'

/** A node remembers the digests of at least this many entries with scripts. */
const HISTORY_MIN = 16_384

export interface DigestAt {
  readonly index: number
  readonly digest: number
}

export class ScriptDigest implements DigestAt {
  /** The log index of the last script, or 0 if none has run. */
  index = 0
  digest = 0
  /** The earlier values, oldest first. They are local to this node, and begin at the checkpoint that it has loaded. */
  readonly #history: DigestAt[] = []

  add(index: number, hash: number): void {
    if (index !== this.index && this.#history.push({ index: this.index, digest: this.digest }) > 2 * HISTORY_MIN) {
      this.#history.splice(0, HISTORY_MIN)
    }
    this.index = index
    this.digest = mix(this.digest, hash) >>> 0
  }

  /** The digest after an entry that has been applied. Undefined if this node does not remember it. */
  at(index: number): number | undefined {
    return index >= this.index ? this.digest : this.#history.findLast((each) => each.index <= index)?.digest
  }
}

/** Adds a reply, or a command's arguments, to a hash. The wording of errors is left out, so that it may change. */
export function hashReply(hash: number, reply: Reply): number {
  if (typeof reply === 'string') return hashText(hash, reply)
  if (reply === null || reply instanceof ErrorReply) return mix(hash, reply === null ? -1 : -2)
  if (typeof reply !== 'object') return hashText(hash, String(reply))
  if (!Array.isArray(reply) && 'text' in reply) return hashText(hash, reply.text)
  const items = reply instanceof Aggregate ? reply.items : (reply as readonly Reply[])
  let result = mix(hash, items.length)
  for (let i = 0; i < items.length; i++) result = hashReply(result, items[i]!)
  return result
}

function hashText(hash: number, text: string): number {
  let result = mix(hash, text.length)
  for (let i = 0; i < text.length; i++) result = mix(result, text.charCodeAt(i))
  return result
}

/** Adds a word to the hash. The step is invertible, so the digests of diverged replicas stay different. */
function mix(hash: number, word: number): number {
  return Math.imul(((hash << 5) | (hash >>> 27)) ^ word, 0x9e3779b1)
}
