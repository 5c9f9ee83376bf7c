/** Checks of options that the definitions of several adapters share. Like those, this file loads no other code. */

const ADDRESS = /^(\[[\da-f:.]+\]|[\w.-]{1,240}):\d{1,5}$/i

export function checkAddress(value: unknown): string | undefined {
  const isValid = typeof value === 'string' && ADDRESS.test(value) && Number(value.split(':').at(-1)) < 65_536
  return isValid ? undefined : 'must be host:port'
}
