/** Tests the CLI's regular expressions on texts so long that quadratic time would take hours. */
import { expect, it } from 'vitest'
import { oneLine } from '../../node/cli/io/terminal-text.ts'
import { classify } from '../../node/cli/migrate/frameworks.ts'

it('joins the lines of an error, and keeps other white space', () => {
  const spaces = ' '.repeat(4_000_000)
  expect(oneLine(`a \r\n\n\tb${spaces}c\n`) === `a b${spaces}c `).toBe(true)
})

it("recognizes Laravel's notification list by its name", async () => {
  const withoutOtherKeys = { connection: { call: async () => 0 } }
  const frameworkOf = async (name: string) => {
    const key = { name, type: 'list', deadline: Infinity, firstPage: { parts: [] } }
    return (await classify(withoutOtherKeys as never, key as never)).framework
  }
  const long = 'queues:'.repeat(1_000_000)
  const names = ['app-queues:mail:notify', 'queues:notify', 'mail:notify', long, `${long}:notify`]
  expect(await Promise.all(names.map(frameworkOf))).toEqual(['Laravel', undefined, undefined, undefined, 'Laravel'])
})
