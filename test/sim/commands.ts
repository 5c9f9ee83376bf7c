/**
 * The commands that simulated clients propose: a unique number, and padding whose size makes appends, windows and
 * segments end at varying offsets.
 */

const numberBytes = 4
/** Commands from this number on are long entries: each member blocks while it applies them (raft/stalls.ts). */
export const firstLongCommand = 2 ** 30

export function encodeCommand(command: number, paddingBytes: number): Uint8Array {
  const data = new Uint8Array(numberBytes + paddingBytes)
  for (let i = 0; i < numberBytes; i++) data[i] = command >>> (8 * i)
  // Not all zeros, since unwritten parts of a disk read as zeros.
  data.fill(command | 1, numberBytes)
  return data
}

export function commandOf(data: Uint8Array): number {
  let command = 0
  for (let i = 0; i < numberBytes; i++) command |= (data[i] as number) << (8 * i)
  return command >>> 0
}
