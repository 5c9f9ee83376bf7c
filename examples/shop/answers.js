/** The page's side of a long answer. A job writes it to a stream, so a page that is reloaded reads it again. */
import { client, sub } from './client.js'

const questions = client.queue('questions')

/** Returns what the page must keep to follow the answer. The node refuses a key that begins with another's `sub`. */
export async function ask(question) {
  const key = `${sub}.${crypto.randomUUID()}`
  const { id } = await questions.send(question, { key })
  return { id, key }
}

/** Calls `show` with the whole text so far, until the answer ends or `signal` is aborted. */
export async function followAnswer({ id, key }, show, signal) {
  const ended = new AbortController()
  signal = AbortSignal.any([signal, ended.signal])

  async function read() {
    let [attempt, text] = [0, '']
    for await (const { body: part } of client.stream('answers').read({ key, signal })) {
      // A retry begins again, and a worker that has lost the job may still append.
      if (part.attempt > attempt) [attempt, text] = [part.attempt, '']
      if (part.attempt < attempt) continue
      text += part.text
      show(text)
      if (part.isLast) return
    }
  }

  // A job that has failed for good writes no last part.
  async function watch() {
    for await (const { state } of questions.watch(id, { signal })) {
      if (state === 'failed' || state === 'unknown') throw new Error('the answer has failed or expired')
    }
  }

  const reading = read()
  await Promise.race([reading, watch().then(() => reading)]).finally(() => ended.abort())
}

export const stop = ({ key }) => client.request('shop.stop', key)
