/** What scripts see differently from machine version 8 on. */
import { expect, it } from 'vitest'
import { script } from './commands.ts'
import { residentScene } from './scene.ts'

it.for([
  [7, /^ERR COPY works only/, /^ERR Unknown Redis command/],
  [8, /^REFUSED COPY works only/, /^none$/],
] as const)('Version %i keeps its errors and its commands', ([version, refusal, usage]) => {
  const { run } = residentScene(undefined, version)
  const replies = run(
    script("return redis.pcall('COPY', 'a', 'b', 'DB', 1).err"),
    script("return (redis.pcall('MEMORY', 'USAGE', 'a') or { err = 'none' }).err"),
  )
  expect(replies).toEqual([expect.stringMatching(refusal), expect.stringMatching(usage)])
})
