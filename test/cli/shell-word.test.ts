import { expect, it } from 'vitest'
import { shellWord } from '../../node/base/shell-word.ts'

it.each([
  ['data/dev', 'data/dev', 'data/dev'],
  ['orders.*', `'orders.*'`, '"orders.*"'],
  ['kill,partition', 'kill,partition', '"kill,partition"'],
  ['C:\\data', `'C:\\data'`, 'C:\\data'],
  ['C:\\my data\\', `'C:\\my data\\'`, '"C:\\my data\\\\"'],
  [`{"a":"it's"}`, `'{"a":"it'\\''s"}'`, `"{\\"a\\":\\"it's\\"}"`],
  ['a\\"b', `'a\\"b'`, '"a\\\\\\"b"'],
])('%s is quoted for a POSIX shell and for Windows', (word, posix, windows) => {
  expect([shellWord(word, 'linux'), shellWord(word, 'win32')]).toEqual([posix, windows])
})
