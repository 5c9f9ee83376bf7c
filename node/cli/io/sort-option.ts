/**
 * The option `--sort` of the CLI's tables. It translates the column name `in-flight` to the SDK's sort key `unsettled`.
 */
import { Option } from 'commander'

/** Builds `--sort` from the SDK's sort keys. The help shows `unsettled` as `in-flight`, and both are accepted. */
export function sortOption(keys: readonly string[], byDefault: string): Option {
  const option = new Option('--sort <column>', 'column to sort by').choices(keys.map(columnName)).default(byDefault)
  const check = option.parseArg!
  return option.argParser((text) => (check(columnName(text), byDefault) === 'in-flight' ? 'unsettled' : text))
}

export function columnName(key: string): string {
  return key === 'unsettled' ? 'in-flight' : key
}
