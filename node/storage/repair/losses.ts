/** The sentences in which a repair says how much data it has given up. */

import { join } from 'node:path'
import type { LogIndex } from '../../../raft/index.ts'
import { counted } from '../../../wire/counted.ts'
import type { Files } from '../files/files.ts'
import type { LogContents } from './log-contents.ts'

/** Describes the entries after `kept`. `isEndUnknown` means that the log may have had entries that left no trace. */
export function lostEntries({ lastIndex, entries }: LogContents, kept: LogIndex, isEndUnknown: boolean): string[] {
  if (lastIndex <= kept)
    return isEndUnknown
      ? [`any log entries after entry ${kept}: the directory does not show whether there were some`]
      : []
  let messages = 0
  for (const [index, entry] of entries) if (index > kept) messages += entry.messages
  return [
    `at least ${counted(lastIndex - kept, 'log entry', 'log entries')} (${kept + 1} to ${lastIndex}) with all their changes. Those that are readable have ${counted(messages, 'published message')}, including consumed ones`,
  ]
}

/** Describes files of `directory` that are about to be quarantined: by default, all. */
export async function lostFiles(files: Files, directory: string, what: string, names?: string[]): Promise<string[]> {
  const all = names ?? (await files.list(directory).catch(() => []))
  let bytes = 0
  for (const name of all) {
    const file = await files.open(join(directory, name))
    bytes += await file.size().finally(() => file.close())
  }
  return all.length === 0 ? [] : [`${all.length} ${what}, with ${bytes} bytes`]
}
