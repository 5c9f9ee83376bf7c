/** Closes something when the running test ends. The newest is closed first, so clients are closed before their nodes. */
import { onTestFinished } from 'vitest'

export function closeAfterTest<T extends { close(): Promise<void> }>(opened: T): T {
  onTestFinished(() => opened.close())
  return opened
}
