/** The backend's side of a long answer: a job that appends a model's tokens to the key of its question. */
import { setTimeout as sleep } from 'node:timers/promises'
import { PermanentError } from 'meshmq'

const HOUR_MS = 3_600_000
const PART_MS = 100

/** Stands in for a language model. */
async function* model(question) {
  const answer = `You asked: ${question} Warm the pot with a little hot water, and pour that away. Add one spoon of leaves
    for each cup. Black tea takes boiling water and four minutes, and green tea cooler water and two. Then take the leaves
    out, or the tea turns bitter. Enjoy!`
  for (const word of answer.split(/\s+/)) yield await sleep(80, `${word} `)
}

export async function startAssistant(client) {
  const [questions, answers, stops] = [client.queue('questions'), client.stream('answers'), client.store('stops')]
  // Each answer takes a key. In a stream of their own, answers cannot use up the keys of the notices.
  await answers.declare({ keys: true, maxKeys: 500_000, retention: { ageMs: 2 * HOUR_MS } })
  // A result expires before its answer, so a page hears of the expiry instead of waiting for parts that are gone.
  await questions.declare({ results: { ttlMs: HOUR_MS }, maxAttempts: 3 })
  await stops.declare()

  // Any instance of the backend may get this request, so it tells the worker through a store.
  await client.respond('shop.stop', async ({ caller, body: key }) => {
    if (typeof key !== 'string' || !key.startsWith(`${caller.placeholders.sub}.`)) {
      throw Object.assign(new Error('this is not your question'), { code: 'NOT_YOURS', data: null })
    }
    await stops.set(key, true, { ttlMs: HOUR_MS })
  })

  // The node has checked that `key` begins with the sender's `sub`.
  const answer = async ({ body, key, attempt, signal }) => {
    if (typeof body !== 'string' || !key) throw new PermanentError('a question is a text with a key')
    const append = (text, isLast) => answers.append('answer.part', { attempt, text, isLast }, { key })
    let [text, dueMs] = ['', 0]
    for await (const token of model(body)) {
      signal.throwIfAborted()
      text += token
      if (performance.now() < dueMs) continue
      if (await stops.get(key)) return void (await append(`${text}(stopped)`, true))
      await append(text, false)
      text = ''
      dueMs = performance.now() + PART_MS
    }
    await append(text, true)
  }
  await questions.consume(answer, { concurrency: 100 })
}
