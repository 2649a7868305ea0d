## Settings

key-modules-strangers-enabled = Nachrichten von Fremden ablehnen
    .help = Lehnt auch Raumeinladungen, Präsenz und Anrufe von Personen ab, die der Empfänger nicht kennt.
key-modules-strangers-allowed_domains = Vertraute Domains
    .help = Ihre Benutzer sind nie Fremde. Tragen Sie die eigene Domain ein, um nur Externe abzulehnen.
