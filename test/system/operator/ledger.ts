/** What one stream of one cluster must have: each message that was confirmed or read there, by its offset. */
import { Violation } from '../../simulation/violation.ts'

export interface Range {
  readonly first: number
  readonly next: number
}

/** A body names its message and its size. */
export function bodyOf(id: number, size: number): string {
  return `${id} ${size} `.padEnd(size, '.')
}

export function idOf(body: unknown): number {
  const text = typeof body === 'string' ? body : Buffer.from(body as Uint8Array).toString('latin1')
  const [id, size] = text.split(' ', 2).map(Number)
  if (text !== bodyOf(id!, size!)) throw new Violation('a message never changes', text.slice(0, 40))
  return id!
}

export class Ledger {
  readonly known = new Map<number, number>()
  /** The messages that a publisher of this cluster has written, as opposed to a link. */
  readonly own = new Set<number>()
  /** The operator has deleted the messages before this offset. */
  first = 0
  /** The offsets whose loss the operator has accepted. */
  accepted: Range[] = []
  /**
   * Those of `accepted` that a backup lacked although no cluster had accepted their loss, and that have no object
   * anymore. The restored cluster treats them as lost pages, at which readers of Kafka and Redis get an error.
   */
  lostPages: Range[] = []
  /** The offsets that a read has passed as a gap. */
  readonly gaps = new Set<number>()
  /** The offset after the last message that was read. */
  readEnd = 0
  /** The offset of each record of a transaction. Copies share it, since a backup may be newer than its ledger. */
  transactional = new Map<number, number>()

  see(offset: number, id: number): void {
    const known = this.known.get(offset) ?? id
    if (known !== id) throw new Violation('a message never changes', `offset ${offset} had ${known}, and has ${id}`)
    this.known.set(offset, id)
  }

  /** Whether the message at this offset may be gone, or one of those from there to `end`. */
  mayLack(offset: number, end = offset + 1): boolean {
    return offset < this.first || this.accepted.some(({ first, next }) => first < end && offset < next)
  }

  /** The lost pages that include this offset. */
  lostPagesAt(offset: number): Range | undefined {
    return this.lostPages.find(({ first, next }) => first <= offset && offset < next)
  }

  /** Whether this record's transaction was aborted by a restore, and the operator has since deleted its offset. */
  hasDeletedAborted(id: number): boolean {
    const offset = this.transactional.get(id)
    return offset !== undefined && offset < this.first && !this.known.has(offset)
  }

  /** The messages that a reader must get. */
  required(): number[] {
    return [...this.known].flatMap(([offset, id]) => (this.mayLack(offset) ? [] : id))
  }

  copy(): Ledger {
    return Object.assign(new Ledger(), structuredClone({ ...this }), { transactional: this.transactional })
  }
}
