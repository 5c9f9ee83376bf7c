/** The error for a damaged checkpoint, and the checks with which its readers throw it. */

/** The bytes are not a checkpoint of this version, or a part of it is missing. */
export class CheckpointFormatError extends Error {
  override readonly name = 'CheckpointFormatError'
}

export function ensure(isValid: boolean, problem: string): asserts isValid {
  if (!isValid) throw new CheckpointFormatError(problem)
}

export function present<T>(item: T | undefined, noun: string): T {
  if (item === undefined) throw new CheckpointFormatError(`a row refers to an unknown ${noun}`)
  return item
}

export function addNew<K, T>(items: Map<K, T>, key: K, item: T): void {
  if (items.has(key)) throw new CheckpointFormatError(`${String(key)} is there twice`)
  items.set(key, item)
}
