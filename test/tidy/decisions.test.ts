/** The index of the architecture decision records is complete, and a record that a later one changes says so. */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { readText } from './sources.ts'

const FOLDER = 'docs/internals/adr'

const records = readdirSync(path.join(import.meta.dirname, '../..', FOLDER))
  .filter((file) => file !== 'README.md')
  .sort()
  .map((file) => {
    const [heading = '', status = ''] = readText(`${FOLDER}/${file}`).split('\n\n')
    return { file, number: Number(file.slice(0, 4)), heading, status }
  })

/** The numbers of the records that a status links to after these words, up to the end of the sentence. */
function linkedAfter(words: string, status: string): number[] {
  const lists = status.match(new RegExp(`${words}(?:(?:,| and)?\\s\\[\\d{4}\\]\\([^)]+\\))+`, 'g')) ?? []
  return [...lists.join().matchAll(/\[(\d{4})\]/g)].map(([, number]) => Number(number))
}

function summaryOf(status: string): string {
  const changed = ['replaced by', 'Amended by'].find((words) => status.includes(words))
  return changed ? `${changed.toLowerCase()} ${linkedAfter(changed, status).join(', ')}` : 'accepted'
}

it('each record has a number of its own, and a status', () => {
  expect(records.filter(({ number }, i) => number === records[i - 1]?.number)).toEqual([])
  for (const { file, heading, status } of records) {
    expect(heading, file).toMatch(new RegExp(`^# ${file.slice(0, 4)}\\. `))
    expect(status, file).toMatch(/^Status: (accepted \(|replaced by \[)/)
  }
})

it('the index lists each record with its title and its status', () => {
  const rows = records.map(
    ({ file, number, heading, status }) =>
      `| [${number}](${file}) | ${heading.replace(/^# \d+\. /, '')} | ${summaryOf(status)} |`,
  )
  expect(readText(`${FOLDER}/README.md`).match(/^\| \[.*/gm)).toEqual(rows)
})

it.each([
  ['Amends', 'Amended by'],
  ['Replaces', 'replaced by'],
])('where a record says "%s", the earlier one says "%s"', (forward, backward) => {
  const stated = records.flatMap(({ number, status }) => linkedAfter(forward, status).map((old) => `${number}: ${old}`))
  const noted = records.flatMap(({ number, status }) => linkedAfter(backward, status).map((by) => `${by}: ${number}`))
  expect(noted.sort()).toEqual(stated.sort())
})
