// Quotes text for the places where readers paste it.

/** Returns one word for a POSIX shell. @param {string} text */
export function shellWord(text) {
  return /^[\w.,:/+-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/** Returns a YAML string, as a key or a value, also between brackets. @param {string} text */
export function yamlText(text) {
  if (/^[a-z_]([\w.() -]*[\w)])?$/i.test(text) && !/^(true|false|null|yes|no|on|off)$/i.test(text)) return text;
  if (!/[\p{C}\u2028\u2029]/u.test(text)) return `'${text.replaceAll("'", "''")}'`;
  // YAML refuses these as they are, or takes them for line breaks.
  return JSON.stringify(text).replace(
    /[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
