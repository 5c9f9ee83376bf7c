/**
 * Stops real time in this process. The nodes have a virtual clock, but adapters and their clients use that of Node.js.
 * On a busy machine their heartbeats would fire and their time slices would end, and so change the counts.
 */
const DELAY_MS_MAX = 2 ** 31 - 1

/** Call this before the workloads are loaded. A timer still costs its memory, but does not fire. */
export function stopTime(): void {
  const wallMs = Date.UTC(2027, 0, 1)
  Date.now = () => wallMs
  performance.now = () => 1_000.5
  for (const name of ['setTimeout', 'setInterval'] as const) {
    const set = globalThis[name]
    Reflect.set(globalThis, name, (callback: () => void) => set(callback, DELAY_MS_MAX))
  }
}
