/** Derives the names of flags and metrics from the name of an option in camel case, such as `redisSentinel`. */

export function kebabCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

export function snakeCase(name: string): string {
  return kebabCase(name).replaceAll('-', '_')
}
