# cmake -D OUT=FILE.c -D DIR=api/web -D MORE=FILE -P embed.cmake: lists the web UI's files for api/handlers/page_files.h.
# The tag changes with their contents, so a compiler cache that does not know #embed cannot return an old object.
cmake_minimum_required(VERSION 4.4)
file(GLOB files ${DIR}/*.html ${DIR}/*.js ${DIR}/*.css ${DIR}/*.svg)
foreach(file IN LISTS files MORE)
    cmake_path(GET file FILENAME name)
    string(MAKE_C_IDENTIFIER ${name} array)
    file(SHA256 ${file} digest)
    string(SHA256 tag "${tag}${digest}")
    string(APPEND arrays "static const uint8_t ${array}[] = {\n#embed \"${file}\"\n};\n")
    string(APPEND rows "    {\"${name}\", ${array}, sizeof(${array})},\n")
endforeach()
string(SUBSTRING ${tag} 0 16 tag)
file(WRITE ${OUT} "#include \"api/handlers/page_files.h\"\n\n${arrays}
const struct page_file page_files[] = {\n${rows}};
const size_t page_file_count = sizeof(page_files) / sizeof(page_files[0]);
const char page_files_tag[] = \"${tag}\";\n")
