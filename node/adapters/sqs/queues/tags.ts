/** The tags of queues. */
import { invalidParameter, quoted } from '../codec/errors.ts'
import { list, map, text } from '../codec/shapes.ts'
import { operation, required } from '../operation.ts'
import { nameInUrl, queueAt } from './names.ts'
import { type Stored, storedOf, updateQueue } from './stored.ts'

const TAGS_MAX = 50
const PREFIX = 'tag:'

export const tagMap = map(text, { flattened: 'Tag', key: 'Key' })

export function tagsOf(stored: Stored): Map<string, string> {
  const entries = [...stored].filter(([name]) => name.startsWith(PREFIX))
  return new Map(entries.map(([name, value]) => [name.slice(PREFIX.length), value]))
}

export function addTags(
  stored: Stored,
  tags: Iterable<readonly [string, string]>,
  tooMany = invalidParameter,
): undefined {
  for (const [key, value] of tags) {
    if (key.length === 0 || key.length > 128 || value.length > 256) {
      throw invalidParameter(`The tag ${quoted(key)} must have a key of 1 to 128 characters, and a value of up to 256.`)
    }
    stored.set(PREFIX + key, value)
  }
  if (tagsOf(stored).size > TAGS_MAX) throw tooMany(`There may be ${TAGS_MAX} tags.`)
}

export function removeTags(stored: Stored, keys: readonly string[]): undefined {
  for (const key of keys) stored.delete(PREFIX + key)
}

export const tagQueue = operation({
  input: { QueueUrl: text, Tags: tagMap },
  handle: (call, { QueueUrl, Tags }) =>
    updateQueue(call, nameInUrl(call, QueueUrl), (stored) =>
      addTags(stored, required('Tags', Tags?.size ? Tags : undefined)),
    ),
})

export const untagQueue = operation({
  input: { QueueUrl: text, TagKeys: list(text, 'TagKey') },
  handle: (call, { QueueUrl, TagKeys = [] }) =>
    updateQueue(call, nameInUrl(call, QueueUrl), (stored) => {
      if (TagKeys.length === 0) throw invalidParameter('The parameter TagKeys must have at least one key.')
      return removeTags(stored, TagKeys)
    }),
})

export const listQueueTags = operation({
  input: { QueueUrl: text },
  output: { Tags: tagMap },
  async handle(call, { QueueUrl }) {
    const tags = tagsOf(storedOf((await queueAt(call, QueueUrl)).settings))
    return { Tags: tags.size > 0 ? tags : undefined }
  },
})
