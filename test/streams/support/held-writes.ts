/** A disk that is slow for segment files only, so that the log and the checkpoints can get ahead of them. */
import type { SimulatedFiles } from '../../simulation/simulated-files.ts'

/** No write to a segment begins until the returned function is called. */
export function holdSegmentWrites(disk: SimulatedFiles): () => void {
  const { open } = disk
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  disk.open = async (path, options) => {
    const file = await open.call(disk, path, options)
    if (!path.endsWith('.seg')) return file
    return { ...file, writeDurable: (...write) => released.then(() => file.writeDurable(...write)) }
  }
  return () => {
    disk.open = open
    release()
  }
}
