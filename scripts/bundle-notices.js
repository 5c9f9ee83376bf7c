/**
 * Adds the license notices of the packages in a bundle to the bundle itself, as their licenses demand. They are a
 * comment in the file, so they are included even when only that file is distributed, as to a browser.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const root = path.resolve(import.meta.dirname, '..')
const NOTICE_FILE = /^(licen[cs]e|copying|notice|copyright)/i

/** Adds the notices for all outputs in esbuild's `metafile` to the end of `file`. Source maps stay valid. */
export function addNotices(file, metafile) {
  const inputs = Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs))
  const folders = new Set(inputs.flatMap((input) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input) ?? []))
  const notices = new Set([...folders].map((folder) => noticeOf(path.resolve(root, folder))).sort())
  const text = ['This bundle contains the following packages.', ...notices].join('\n\n---\n\n').replaceAll('*/', '* /')
  const code = readFileSync(file, 'utf8')
  // The link to the source map must stay in the last line.
  const link = /\/\/# sourceMappingURL=\S+\n$/.exec(code)?.[0] ?? ''
  writeFileSync(file, `${code.slice(0, code.length - link.length)}/*! ${text}\n*/\n${link}`)
}

/** Throws if the package has no license file, so that a new dependency cannot ship without its notice. */
function noticeOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'))
  const files = readdirSync(folder).filter((file) => NOTICE_FILE.test(file))
  if (files.length === 0) throw new Error(`${name} is in a bundle, and has no license file`)
  const texts = files.sort().map((file) => readFileSync(path.join(folder, file), 'utf8').replaceAll('\r', '').trim())
  return [`${name} ${version}${typeof license === 'string' ? ` (${license})` : ''}`, ...texts].join('\n\n')
}
