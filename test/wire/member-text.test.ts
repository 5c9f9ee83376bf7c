import { expect, it } from 'vitest'
import { installText } from '../../wire/model/management/member-text.ts'

it.each([
  ['state', 0, 0, 'part 1 of 3 (state): 0 B'],
  ['messages', 120, 400, 'part 2 of 3 (messages): 120 B of about 400 B'],
  ['streams', 8, 16, 'part 3 of 3 (streams): 8 B of 16 B'],
] as const)('The text of an install tells whether the size of the %s is known', (part, bytes, totalBytes, text) => {
  expect(installText({ part, bytes, totalBytes }, (size) => `${size} B`)).toBe(`installs a checkpoint, ${text}`)
})
