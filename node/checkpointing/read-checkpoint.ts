/** Reads back the state of the current checkpoint, chunk by chunk, when a node starts. */
import { invariant } from '../../raft/index.ts'
import { CheckpointFormatError, CheckpointReader } from '../machine/index.ts'
import type { RecoveredState } from '../replica/replica.ts'
import type { CheckpointStore } from './ports.ts'

/**
 * Reads the machine's state from the current checkpoint, or returns undefined if there is none. Throws
 * DamagedCheckpointError, or CheckpointFormatError when another version wrote the checkpoint.
 */
export async function readCheckpoint(
  checkpoints: Pick<CheckpointStore, 'current' | 'readChunk'>,
  onProgress?: (share: number) => void,
): Promise<RecoveredState | undefined> {
  const { current } = checkpoints
  if (current === undefined) return undefined
  const { chunks, mark } = current
  const reader = new CheckpointReader()
  for (let n = 0; n < chunks; n++) {
    const chunk = await checkpoints.readChunk(mark.index, n)
    invariant(chunk !== undefined, 'no checkpoint is replaced while a node starts')
    reader.push(chunk)
    onProgress?.((n + 1) / chunks)
  }
  return { mark, restored: reader.finish() }
}

/** Resolves with a reason if the current checkpoint's checksums are correct but its format cannot be read. */
export async function whyUnreadable(
  checkpoints: Pick<CheckpointStore, 'current' | 'readChunk'>,
): Promise<string | undefined> {
  try {
    await readCheckpoint(checkpoints)
    return undefined
  } catch (error) {
    if (error instanceof CheckpointFormatError) return error.message
    throw error
  }
}
