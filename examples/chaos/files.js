/** Stands for the services' databases: a list of order numbers in a file, which outlives a killed process. */
import { appendFileSync, readFileSync } from 'node:fs'
import path from 'node:path'

// `meshmq chaos` gives each run an empty directory.
const fileOf = (list) => path.join(process.env.MESHMQ_RUN_DIR ?? '.', `${list}.txt`)

export function append(list, order) {
  appendFileSync(fileOf(list), `${order}\n`)
}

export function read(list) {
  return readFileSync(fileOf(list), { encoding: 'utf8', flag: 'a+' }).split('\n').slice(0, -1).map(Number)
}
