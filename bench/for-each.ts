/** Reads an iterable to its end. */

export async function forEach<T>(items: AsyncIterable<T>, handle: (item: T) => unknown): Promise<void> {
  for await (const item of items) handle(item)
}
