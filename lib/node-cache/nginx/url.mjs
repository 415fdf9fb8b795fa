import querystring from "querystring";

/**
 * @typedef {object} Url
 * @property {string} encodedPath
 * @property {string} path
 * @property {{ name: string, text: string }[]} parameters each text is as it was sent, such as `index=5`
 */

/** Keeps plus signs. @param {string} text @returns {string} */
function decode(text) {
  return text.includes("%") ? querystring.unescape(text.replace(/\+/g, "%2B")) : text;
}

/** Unlike nginx, does not normalize the path. @param {string} url the path and the query @returns {Url} */
function parse(url) {
  const encodedPath = url.split("?")[0];
  const texts = url.slice(encodedPath.length + 1).split("&");

  return {
    encodedPath,
    path: decode(encodedPath),
    parameters: texts.filter(Boolean).map((text) => ({ name: decode(text.split("=")[0]), text })),
  };
}

/** @param {Url} url @param {string[]} names @returns {boolean} */
function hasAny(url, names) {
  return url.parameters.some((parameter) => names.includes(parameter.name));
}

/** @param {Url} url @param {string[]} names the parameters to leave out @returns {string} */
function formatWithout(url, names) {
  const kept = url.parameters.filter((parameter) => !names.includes(parameter.name));
  return kept.length === 0
    ? url.encodedPath
    : `${url.encodedPath}?${kept.map((parameter) => parameter.text).join("&")}`;
}

/** @param {string} url @param {string} parameter @returns {string} */
function append(url, parameter) {
  return `${url}${url.includes("?") ? "&" : "?"}${parameter}`;
}

export default { parse, hasAny, formatWithout, append };
