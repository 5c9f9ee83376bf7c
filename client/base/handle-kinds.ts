/**
 * Rewords the cluster's `NotFound` errors for stores and stream groups. To the cluster a store is a stream and a group
 * is a queue, so only the client knows what the application meant by a name that does not exist.
 */

/**
 * The most store and group names for which a `NotFound` error is reworded. Beyond that, the oldest name is forgotten,
 * and its errors keep the cluster's wording.
 */
const NAMES_MAX = 1_000

export class HandleKinds {
  /** Maps the cluster's `NotFound` messages to messages that say "store" or "group" in place of "stream" or "queue". */
  readonly #texts = new Map<string, string>()

  addStore(name: string): void {
    this.#add(missing('stream', name), missing('store', name))
  }

  addGroup(stream: string, name: string): void {
    this.#add(missing('queue', `${stream}.${name}`), `${missing('group', name)} of the stream '${stream}'`)
  }

  /**
   * Rewords a `NotFound` error of the cluster, so that it names the store or group that the application asked for, and
   * not the underlying stream or queue. Returns any other notice unchanged.
   */
  reword<Notice extends { readonly code?: string; readonly message?: string }>(notice: Notice): Notice {
    if (notice.code !== 'NotFound' || notice.message === undefined) return notice
    // Keep the start of the error text. In a transaction's error, it says which message has failed.
    return { ...notice, message: notice.message.replace(/there is no .*/, (text) => this.#texts.get(text) ?? text) }
  }

  #add(text: string, replacement: string): void {
    this.#texts.set(text, replacement)
    if (this.#texts.size > NAMES_MAX) this.#texts.delete(this.#texts.keys().next().value!)
  }
}

function missing(kind: string, name: string): string {
  return `there is no ${kind} '${String(name)}'`
}
