/**
 * Words the error about a missing store or group. To the cluster a store is a stream and a group is a queue, so only the
 * client knows what the application meant by a name that does not exist.
 */

/** The most names that are remembered. Beyond that, the oldest handle gets the cluster's text. */
const NAMES_MAX = 1_000

export class HandleKinds {
  /** The replacements for texts of the cluster. */
  readonly #texts = new Map<string, string>()

  addStore(name: string): void {
    this.#add(missing('stream', name), missing('store', name))
  }

  addGroup(stream: string, name: string): void {
    this.#add(missing('queue', `${stream}.${name}`), `${missing('group', name)} of the stream '${stream}'`)
  }

  /** Returns an outcome or an answer with the text that fits the application's handle. */
  reword<Notice extends { readonly code?: string; readonly message?: string }>(notice: Notice): Notice {
    if (notice.code !== 'NotFound' || notice.message === undefined) return notice
    // The error of a transaction begins with the number of its message.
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
