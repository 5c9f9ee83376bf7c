/**
 * Runs esbuild, and ends each file with the license notices of the packages in it, as their licenses demand. So they are
 * included even when only that file is distributed, as to a browser.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'

const root = path.resolve(import.meta.dirname, '..')
const NOTICE_FILE = /^(licen[cs]e|copying|notice|copyright)/i

/** Takes the options of esbuild, and resolves with its `metafile`. Source maps stay valid. */
export async function bundle(options) {
  const common = { absWorkingDir: root, bundle: true, format: 'esm', legalComments: 'inline', logLevel: 'warning' }
  const { metafile, outputFiles } = await build({ ...common, ...options, metafile: true, write: false })
  for (const { path: file, text } of outputFiles) {
    const notices = noticesOf(metafile.outputs[path.relative(root, file).replaceAll('\\', '/')])
    // The link to the source map must stay in the last line.
    const end = options.sourcemap && file.endsWith('.js') ? text.lastIndexOf('//# sourceMappingURL=') : text.length
    mkdirSync(path.dirname(file), { recursive: true })
    const whole = text.slice(0, end) + notices + text.slice(end)
    writeFileSync(file, file.endsWith('.js') ? toLatin1(whole) : whole)
  }
  return metafile
}

/**
 * V8 keeps the text of every module, and takes two bytes for each character if a single one is outside Latin-1. esbuild
 * escapes those in strings and names, but not in comments and regular expressions. No bundled code reads the
 * raw text of a template that has such a character.
 */
function toLatin1(text) {
  return text.replaceAll(/[\u0100-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** The folders of the packages that have code in an output of esbuild. */
export function packagesIn({ inputs }) {
  return new Set(Object.keys(inputs).flatMap((input) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input) ?? []))
}

function noticesOf(output) {
  const notices = new Set([...packagesIn(output)].map((folder) => noticeOf(path.resolve(root, folder))).sort())
  const text = ['This file contains the following packages.', ...notices].join('\n\n---\n\n').replaceAll('*/', '* /')
  return notices.size === 0 ? '' : `/*! ${text}\n*/\n`
}

/** Throws if the package has no license file, so that a new dependency cannot ship without its notice. */
function noticeOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'))
  const files = readdirSync(folder).filter((file) => NOTICE_FILE.test(file))
  if (files.length === 0) throw new Error(`${name} is in a bundle, and has no license file`)
  const texts = files.sort().map((file) => readFileSync(path.join(folder, file), 'utf8').replaceAll('\r', '').trim())
  return [`${name} ${version}${typeof license === 'string' ? ` (${license})` : ''}`, ...texts].join('\n\n')
}
