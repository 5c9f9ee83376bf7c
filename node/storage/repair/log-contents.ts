/** Lists the entries that the log's files hold, also those behind damage. A repair measures its loss against this list. */
import { EntryType, isEntryType, type LogIndex } from '../../../raft/index.ts'
import { decodeLogEnd } from '../log/group-state.ts'
import { RecordType } from '../log/record.ts'
import type { SegmentFiles } from '../log/segment-files.ts'
import { walkBatches } from '../log/segment-scan.ts'

export interface LogContents {
  /** The end of the log according to its last readable record. */
  readonly lastIndex: LogIndex
  /** `previousTerm` is 0 for an entry that was only retained for its messages. */
  readonly entries: ReadonlyMap<LogIndex, { readonly previousTerm: number; readonly messages: number }>
  readonly hasAcceptedDamage: boolean
}

export async function readLogContents(
  segments: SegmentFiles,
  messagesIn: (command: Uint8Array) => number = () => 0,
): Promise<LogContents> {
  const entries = new Map<LogIndex, { previousTerm: number; messages: number }>()
  let [lastIndex, hasAcceptedDamage] = [0, false]
  const endAt = (index: LogIndex) => {
    if (index < lastIndex) for (const each of entries.keys()) if (each > index) entries.delete(each)
    lastIndex = index
  }
  for (const sequence of await segments.list()) {
    const { bytes, seed } = await segments.read(sequence)
    for (const { records } of walkBatches(bytes, seed)) {
      for (const { header, body } of records) {
        const { type, index, previousTerm, isRetained } = header
        if (type === RecordType.groupState && body !== undefined) endAt(decodeLogEnd(body).lastIndex)
        hasAcceptedDamage ||= type === RecordType.acceptedDamage
        if (type === RecordType.base) endAt(index)
        if (!isEntryType(type) || (isRetained && entries.has(index))) continue
        if (!isRetained) endAt(index)
        entries.set(index, { previousTerm, messages: type === EntryType.command && body ? messagesIn(body) : 0 })
      }
    }
  }
  return { lastIndex, entries, hasAcceptedDamage }
}
